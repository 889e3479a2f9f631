"""gRPC client, with and without TLS. Arguments: address of a node, host name, root certificate."""

import os
import pathlib
import queue
import sys

import grpc

node, host, root = sys.argv[1:]
trust = grpc.ssl_channel_credentials(pathlib.Path(root).read_bytes())


def named(name):
    return [("grpc.default_authority", name), ("grpc.ssl_target_name_override", name), ("grpc.enable_http_proxy", 0)]


for channel in grpc.secure_channel(f"{node}:443", trust, named(host)), grpc.insecure_channel(f"{node}:80", named(host)):
    once = channel.unary_unary("/Echo/Once")
    for message in b"hello", os.urandom(2_000_000):
        answer, call = once.with_call(message)
        assert answer == message
        assert dict(call.trailing_metadata())["length"] == str(len(message))

    refused = once.future(b"")
    assert (refused.code(), refused.details()) == (grpc.StatusCode.NOT_FOUND, "nothing to say"), refused

    # Each message waits for the response to the previous one.
    messages = queue.Queue()
    answers = channel.stream_stream("/Echo/Each")(iter(messages.get, None))
    for message in b"one", b"two", b"three":
        messages.put(message)
        assert next(answers) == message
    messages.put(None)
    assert list(answers) == [] and answers.code() == grpc.StatusCode.OK

lost = grpc.insecure_channel(f"{node}:80", named("nobody.example.com")).unary_unary("/Echo/Once").future(b"hello")
assert lost.code() == grpc.StatusCode.UNIMPLEMENTED, lost
