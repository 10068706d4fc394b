"""Finds the bright object in each picture, and handles alarms. Needs: pip install 'pynng>=0.9' numpy
Configuration: camera/tidegate.conf"""
import json
import time

import numpy as np
import pynng

HEIGHT, WIDTH = 240, 320


def detect(payload):
    picture = np.frombuffer(payload, np.uint8).reshape(HEIGHT, WIDTH)
    time.sleep(0.3)  # Your model goes here.
    rows, columns = np.nonzero(picture > 128)
    return {"object": [int(columns.mean()), int(rows.mean())] if len(rows) else None}


with pynng.Rep0(recv_max_size=0) as socket:
    socket.dial("ipc:///tmp/tidegate-camera.ipc", block=False)
    while True:
        head, _, payload = socket.recv_msg().bytes.partition(b"#")
        arrived, _, topic = head.decode().partition(" ")
        age_ms = round(time.time() * 1000) - int(arrived) if arrived else None
        try:
            result = detect(payload) if topic.startswith("camera/") else {"alarm": payload.decode()}
        except ValueError as error:
            result = {"error": str(error)}
        socket.send(json.dumps({**result, "age_ms": age_ms}).encode())
