"""Does what `restic init` does in a directory, but with a key that is cheap to derive.

The format is that of restic's design document, "Keys, Encryption and MAC".
"""

import base64
import hashlib
import json
import os
import subprocess

SCRYPT = {"N": 16, "r": 1, "p": 1}


def aes(mode, key, data, *options):
    command = ["openssl", "enc", f"-aes-{mode}", "-nopad", "-K", key.hex(), *options]
    return subprocess.run(command, input=data, stdout=subprocess.PIPE, check=True).stdout


def poly1305(r, pad, message):
    r = int.from_bytes(r, "little") & 0x0FFFFFFC0FFFFFFC0FFFFFFC0FFFFFFF
    total = 0
    for at in range(0, len(message), 16):
        total = (total + int.from_bytes(message[at : at + 16] + b"\1", "little")) * r % (2**130 - 5)
    return ((total + int.from_bytes(pad, "little")) % 2**128).to_bytes(16, "little")


def seal(key, value):
    nonce = os.urandom(16)
    text = aes("256-ctr", key[:32], json.dumps(value).encode(), "-iv", nonce.hex())
    return nonce + text + poly1305(key[48:], aes("128-ecb", key[32:48], nonce), text)


def encode(data):
    return base64.b64encode(data).decode()


def write(path, data):
    with open(os.path.join(repository, path), "xb") as file:
        file.write(data)


repository = os.environ["RESTIC_REPOSITORY"]
assert repository.startswith("/"), f"{repository} is not a directory"
for name in ["data", "index", "keys", "locks", "snapshots"]:
    os.makedirs(os.path.join(repository, name), exist_ok=True)

master, salt = os.urandom(64), os.urandom(64)
password = os.environ["RESTIC_PASSWORD"].encode()
derived = hashlib.scrypt(password, salt=salt, n=SCRYPT["N"], r=SCRYPT["r"], p=SCRYPT["p"])
keys = {"encrypt": encode(master[:32]), "mac": {"k": encode(master[32:48]), "r": encode(master[48:])}}
key = {"kdf": "scrypt", **SCRYPT, "salt": encode(salt), "data": encode(seal(derived, keys))}
key = json.dumps(key).encode()
write(f"keys/{hashlib.sha256(key).hexdigest()}", key)
config = {"version": 2, "id": os.urandom(32).hex(), "chunker_polynomial": "25b468838dcb75"}
write("config", seal(master, config))
