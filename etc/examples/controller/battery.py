"""Simulates a battery that follows a setpoint only until its deadline. Needs: pip install paho-mqtt
Configuration: controller/tidegate.conf"""
import json
import time

import paho.mqtt.client as mqtt

SAFE_WATTS = 0
LONGEST_SECONDS = 10  # A deadline that is further ahead shows a wrong clock.
setpoint = (SAFE_WATTS, 0)


def is_valid(deadline):
    return 0 < deadline - time.time() <= LONGEST_SECONDS


def on_message(client, userdata, message):
    global setpoint
    try:
        command = json.loads(message.payload)
        watts, deadline = int(command["watts"]), float(command["deadline"])
    except (ValueError, KeyError, TypeError, OverflowError):
        return
    if is_valid(deadline):
        setpoint = (watts, deadline)
    else:
        print(f"ignored {watts} W: its deadline has passed, or a clock is wrong", flush=True)


api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.on_connect = lambda *_: client.subscribe("battery/set")
client.on_message = on_message
client.reconnect_delay_set(1, 2)
client.connect_async("127.0.0.1", 1883)
client.loop_start()
power = None
while True:
    # The deadline is checked all the time, because a controller that is dead sends nothing.
    watts, deadline = setpoint
    wanted = watts if is_valid(deadline) else SAFE_WATTS
    if wanted != power:
        power = wanted
        print(f"{power} W", flush=True)  # Set your inverter here.
    client.publish("battery/power", power)
    time.sleep(0.1)
