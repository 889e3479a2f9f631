import asyncio
import sys

import nats


async def main(verb, host, key):
    connection = await nats.connect([f"nats://{host}:{port}" for port in (4221, 4222, 4223)])
    streams = connection.jetstream()
    if (verb, key) == ("write", "deploy"):
        await streams.add_stream(name="notes", subjects=["notes.*"], num_replicas=3)
    if verb == "write":
        await streams.publish(f"notes.{key}", key.encode())
    assert (await streams.get_last_msg("notes", f"notes.{key}")).data == key.encode()
    await connection.close()


asyncio.run(asyncio.wait_for(main(*sys.argv[1:]), 5))
