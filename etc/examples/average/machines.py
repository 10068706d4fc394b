"""Simulates eight machines that report their load twice a second. Needs: pip install paho-mqtt
Configuration: average/tidegate.conf"""
import random
import time

import paho.mqtt.client as mqtt

api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.connect("127.0.0.1", 1883)
client.loop_start()
while True:
    for machine in range(1, 9):
        client.publish(f"machine/{machine}/load", f"{random.gauss(10 * machine, 3):.1f}", qos=1)
    time.sleep(0.5)
