"""Sends a VXLAN frame with a datagram for a task, from any source address."""

import socket
import struct
import sys

source, destination, port, vni, sender, task, task_port, text = sys.argv[1:]
sender, task, text = socket.inet_aton(sender), socket.inet_aton(task), text.encode()

udp = struct.pack("!4H", int(task_port), int(task_port), 8 + len(text), 0) + text
ip = struct.pack("!BBHHHBBH", 0x45, 0, 20 + len(udp), 0, 0x4000, 64, 17, 0) + sender + task
ip = ip[:10] + struct.pack("!H", -sum(struct.unpack("!10H", ip)) % 0xFFFF) + ip[12:]
# A task's MAC address is derived from its IP address.
ethernet = b"\2\0" + task + b"\2\0" + sender + b"\x08\0"
frame = struct.pack("!II", 8 << 24, int(vni) << 8) + ethernet + ip + udp

out = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
out.setsockopt(socket.SOL_IP, socket.IP_TRANSPARENT, 1)
out.bind((source, 0))
for _ in range(3):
    out.sendto(frame, (destination, int(port)))
