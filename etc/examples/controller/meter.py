"""Simulates the grid meter of a house with a battery, whose load is about 2,000 W. Needs: pip install paho-mqtt
Configuration: controller/tidegate.conf"""
import math
import time

import paho.mqtt.client as mqtt

battery = {"watts": 0}
api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.on_connect = lambda *_: client.subscribe("battery/power")
client.on_message = lambda _, __, message: battery.update(watts=int(message.payload))
client.reconnect_delay_set(1, 2)
client.connect_async("127.0.0.1", 1883)
client.loop_start()
while True:
    load = 2000 + 300 * math.sin(time.time() / 10)
    # At QoS 0, paho keeps no reading through an outage, so none arrives late and looks new.
    client.publish("meter/grid", round(load + battery["watts"]), qos=0)
    time.sleep(0.5)
