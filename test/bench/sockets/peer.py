"""One side of a load of run.ts, with the arguments of peer.mjs."""
import sys
import time

import pynng

role, url, frame, seconds = sys.argv[2], sys.argv[3], b"x" * int(sys.argv[4]), float(sys.argv[5])
socket = getattr(pynng, role.capitalize() + "0")(recv_max_size=0)
(socket.listen if role in ("rep", "pull") else socket.dial)(url)
step = {
    "rep": lambda: socket.send(socket.recv()),
    "req": lambda: (socket.send(frame), socket.recv()),
    "push": lambda: socket.send(frame),
    "pull": socket.recv,
}[role]


def rate():
    count, began = 0, time.monotonic()
    while time.monotonic() < began + seconds:
        step()
        count += 1
    return count / (time.monotonic() - began)


step()
rate()
while True:
    print(rate(), flush=True)
