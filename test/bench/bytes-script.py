"""The two processes of bytes.ts: `reader URL RATE COUNT` sends CAN frames, and `worker URL` decodes them."""
import json
import struct
import sys
import time

import pynng

if sys.argv[1] == "reader":
    rate, count = int(sys.argv[3]), int(sys.argv[4])
    with pynng.Push0(dial=sys.argv[2]) as socket:
        began = time.monotonic()
        for n in range(count):
            if rate > 0:
                time.sleep(max(0, began + n / rate - time.monotonic()))
            socket.send(struct.pack("<IB3xBBBH3x", 0x8CF00400, 8, 0xF1, 165, 125 + n % 100, n % 65536))
        sys.stdin.read()
else:
    with pynng.Rep0(dial=sys.argv[2], block_on_dial=False) as socket:
        while True:
            can_id, mode, demand, torque, speed = struct.unpack("<I4xBBBH3x", socket.recv())
            signals = {"mode": mode & 15, "demand": demand - 125, "torque": torque - 125, "rpm": speed / 8}
            socket.send(json.dumps(signals).encode() if can_id >> 8 & 0x3FFFF == 61444 else b"")
