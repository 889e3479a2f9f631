"""WebSocket client, with and without TLS. Arguments: address of a node, host name, root certificate."""

import asyncio
import os
import ssl
import sys

import websockets

node, host, root = sys.argv[1:]


async def talk(url, **options):
    async with websockets.connect(url, host=node, subprotocols=["chat"], **options) as socket:
        assert socket.subprotocol == "chat"
        assert [extension.name for extension in socket.extensions] == ["permessage-deflate"]
        for message in "hello", os.urandom(500_000):
            await socket.send(message)
            assert await socket.recv() == message
        await (await socket.ping())
    assert socket.close_code == 1000, socket.close_code


asyncio.run(talk(f"ws://{host}/", port=80))
asyncio.run(talk(f"wss://{host}/", port=443, ssl=ssl.create_default_context(cafile=root), server_hostname=host))
