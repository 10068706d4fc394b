"""Simulates three machines that report only when their state changes. Needs: pip install paho-mqtt
Configuration: state/tidegate.conf"""
import itertools
import time

import paho.mqtt.client as mqtt

api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.connect("127.0.0.1", 1883)
client.loop_start()
client.publish("machine/oven/state", "running", qos=1, retain=True)
client.publish("machine/saw/state", "broken", qos=1, retain=True)
for state in itertools.cycle(["running", "idle"]):
    client.publish("machine/press/state", state, qos=1, retain=True)
    time.sleep(5)
