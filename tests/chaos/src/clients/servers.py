"""Echoes gRPC calls on port 50051, and WebSocket messages on port 8765."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

import grpc
import websockets


async def echo(socket: websockets.WebSocketServerProtocol) -> None:
    async for message in socket:
        await socket.send(message)


async def main() -> None:
    methods = {"Say": grpc.unary_unary_rpc_method_handler(lambda request, _: request)}
    server = grpc.server(ThreadPoolExecutor(), [grpc.method_handlers_generic_handler("Echo", methods)])
    server.add_insecure_port("0.0.0.0:50051")
    server.start()
    async with websockets.serve(echo, "0.0.0.0", 8765):
        await asyncio.Future()


asyncio.run(main())
