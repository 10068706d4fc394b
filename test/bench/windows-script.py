"""What windows.ts compares the gateway with: a script that sums up the readings of each topic in windows.

It holds them only in memory. Usage: windows-script.py MQTT_PORT WINDOW_SECONDS
"""
import json
import sys
import threading
import time

import paho.mqtt.client as mqtt

LENGTH = int(sys.argv[2])
windows = {}
lock = threading.Lock()


def on_message(client, userdata, message):
    topic = message.topic
    if topic == "ping":
        client.publish("pong", qos=1)
        return
    value = json.loads(message.payload)["heat"]
    with lock:
        window = windows.get(topic)
        if window is None:
            windows[topic] = [1, value, value, value, value]
        else:
            window[:] = window[0] + 1, window[1] + value, min(window[2], value), max(window[3], value), value


def close_windows():
    global windows
    while True:
        start = time.time() // LENGTH * LENGTH
        time.sleep(start + LENGTH - time.time())
        with lock:
            closed, windows = windows, {}
        stamp = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(start))
        for n, (topic, (count, total, least, most, last)) in enumerate(closed.items(), 1):
            result = {"time": stamp, "count": count, "mean": total / count, "min": least, "max": most, "last": last}
            sent = client.publish("minute/" + topic.split("/")[1], json.dumps(result), qos=1)
            if n % 1000 == 0:  # paho has only 65,535 packet ids.
                sent.wait_for_publish()


client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2)
client.max_inflight_messages_set(1000)
client.on_connect = lambda client, *_: client.subscribe([("plant/+", 1), ("ping", 1)])
client.on_message = on_message
client.connect("127.0.0.1", int(sys.argv[1]))
threading.Thread(target=close_windows, daemon=True).start()
client.loop_forever()
