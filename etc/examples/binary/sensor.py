"""Simulates a sensor that packs each reading into five bytes. Needs: pip install paho-mqtt
Configuration: binary/tidegate.conf"""
import struct
import time

import paho.mqtt.client as mqtt

api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.connect("127.0.0.1", 1883)
client.loop_start()
while True:
    client.publish("packed/freezer", struct.pack(">hBH", -1850, 64, 2987), qos=1)
    time.sleep(1)
