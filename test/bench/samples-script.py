"""What samples.ts compares the gateway with: a script that sends the last values of each machine at an interval, or
writes all fields of each message to InfluxDB. It holds everything only in memory.

Usage: samples-script.py MQTT_PORT EVERY_SECONDS INFLUX_URL
"""
import json
import sys
import threading
import time
import urllib.request

import paho.mqtt.client as mqtt

EVERY = int(sys.argv[2])
groups = {}
lines = []


def flatten(value, prefix, fields):
    for name, inner in value.items():
        if isinstance(inner, dict):
            flatten(inner, f"{prefix}{name}_", fields)
        else:
            fields.append(f"{prefix}{name}={json.dumps(inner) if isinstance(inner, str) else inner}")
    return fields


def on_message(client, userdata, message):
    levels = message.topic.split("/")
    if levels[0] == "ping":
        client.publish("pong", qos=1)
    elif levels[0] == "line":
        groups.setdefault(levels[1], {})[levels[2]] = json.loads(message.payload)
    else:
        fields = ",".join(flatten(json.loads(message.payload), "", []))
        lines.append(f"points,device={levels[1]} {fields} {time.time_ns()}")


def tick():
    while True:
        time.sleep(EVERY - time.time() % EVERY)
        for name, values in list(groups.items()):
            client.publish("minute/" + name, json.dumps(dict(values)), qos=1)


def write():
    while True:
        time.sleep(0.1)
        while lines:
            batch = lines[:5000]
            del lines[: len(batch)]
            urllib.request.urlopen(sys.argv[3], ("\n".join(batch) + "\n").encode()).close()


client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
client.max_inflight_messages_set(1000)
client.on_connect = lambda client, *_: client.subscribe([("line/+/+", 1), ("tele/+", 1), ("ping", 1)])
client.on_message = on_message
client.connect("127.0.0.1", int(sys.argv[1]))
for work in tick, write:
    threading.Thread(target=work, daemon=True).start()
client.loop_forever()
