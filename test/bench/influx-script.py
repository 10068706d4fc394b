"""What influx.ts compares the gateway with: a careful script that posts readings from a broker to InfluxDB.

It holds them only in memory. Usage: influx-script.py MQTT_PORT WRITE_URL
"""
import base64
import http.client
import json
import sys
import threading
import time
from collections import deque
from urllib.parse import urlsplit

import paho.mqtt.client as mqtt

BATCH = 5000
INTERVAL_S = 0.1
lines = deque()


def on_message(client, userdata, message):
    reading = json.loads(message.payload)
    device = message.topic.split("/")[1]
    lines.append(f"readings,device={device} heat={reading['heat']},power={reading['power']} {time.time_ns()}")


def post_batches(url):
    connection = http.client.HTTPConnection(url.hostname, url.port)
    login = base64.b64encode(f"{url.username}:{url.password}".encode()).decode()
    while True:
        if len(lines) < BATCH:
            time.sleep(INTERVAL_S)
        batch = [lines.popleft() for _ in range(min(BATCH, len(lines)))]
        if batch:
            connection.request("POST", f"{url.path}?{url.query}", "\n".join(batch), {"Authorization": f"Basic {login}"})
            connection.getresponse().read()


threading.Thread(target=post_batches, args=[urlsplit(sys.argv[2])], daemon=True).start()
client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
client.on_connect = lambda client, *_: client.subscribe("plant/+", qos=1)
client.on_message = on_message
client.connect("127.0.0.1", int(sys.argv[1]))
client.loop_forever()
