"""Converts °C to °F, for the gateway of `tidegate init worker`. Needs: pip install 'pynng>=0.9'"""
import math

import pynng

with pynng.Rep0(dial="ipc:///tmp/tidegate-work.ipc", block_on_dial=False) as socket:
    while True:
        payload = socket.recv_msg().bytes  # recv() raises an error for an empty payload.
        try:
            fahrenheit = float(payload.rstrip(b"\0")) * 1.8 + 32  # Devices written in C may send a closing NUL.
            result = b"%g" % fahrenheit if math.isfinite(fahrenheit) else b""
        except ValueError:
            result = b""  # Reply to every request. An empty reply publishes nothing.
        socket.send(result)
