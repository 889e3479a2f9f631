"""A DNS server at the given address, which answers each query with a TXT record of its source."""

import socket
import sys

address = sys.argv[1]
server = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET, socket.SOCK_DGRAM)
server.bind((address, 53))
while True:
    query, client = server.recvfrom(4096)
    # The question follows a header of 12 bytes: a name that ends in 0, its type and its class.
    question = query[12 : query.index(0, 12) + 5]
    source = client[0].encode()
    header = query[:2] + bytes.fromhex("8180 0001 0001 0000 0000")
    record = bytes.fromhex("c00c 0010 0001 00000000 00") + bytes([len(source) + 1, len(source)])
    server.sendto(header + question + record + source, client)
