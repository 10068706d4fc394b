"""Simulates four cameras with ten grey pictures a second each, and a door. Needs: pip install paho-mqtt numpy
Configuration: camera/tidegate.conf"""
import itertools
import time

import numpy as np
import paho.mqtt.client as mqtt

HEIGHT, WIDTH, SIDE = 240, 320, 21

api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.connect("127.0.0.1", 1883)
client.loop_start()
for tick in itertools.count():
    for camera in range(1, 5):
        picture = np.zeros((HEIGHT, WIDTH), np.uint8)
        top, left = 40 * camera, 5 * tick % (WIDTH - SIDE)
        picture[top : top + SIDE, left : left + SIDE] = 255
        client.publish(f"camera/{camera}/picture", picture.tobytes())
    if tick % 10 == 0:
        client.publish("alarm/door", f"opened {tick // 10 + 1}", qos=1)
    time.sleep(0.1)
