"""Turns a packed reading into JSON. Needs: pip install 'pynng>=0.9'
Configuration: binary/tidegate.conf"""
import json
import struct

import pynng

# Big-endian: hundredths of a degree with a sign, percent, millivolts.
READING = struct.Struct(">hBH")

with pynng.Rep0(recv_max_size=0) as socket:
    socket.dial("ipc:///tmp/tidegate-binary.ipc", block=False)
    while True:
        try:
            centidegrees, humidity, millivolts = READING.unpack(socket.recv_msg().bytes)
            reply = json.dumps({"temperature": centidegrees / 100, "humidity": humidity, "battery": millivolts / 1000})
        except struct.error as error:
            reply = f"!failed {error}"  # The bridge's failed_reply makes the reading a dead letter.
        socket.send(reply.encode())
