"""Simulates accelerometers on a sound fan and on a pump with a worn bearing. Needs: pip install paho-mqtt numpy
Configuration: vibration/tidegate.conf"""
import time

import numpy as np
import paho.mqtt.client as mqtt

SAMPLES_PER_SECOND = 1024
MACHINES = {"fan": (25, 0.5), "pump": (160, 2.0)}  # frequency in Hz, amplitude

api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api)
client.connect("127.0.0.1", 1883)
client.loop_start()
seconds = np.arange(SAMPLES_PER_SECOND) / SAMPLES_PER_SECOND
while True:
    for name, (hz, amplitude) in MACHINES.items():
        samples = amplitude * np.sin(2 * np.pi * hz * seconds) + np.random.normal(0, 0.05, len(seconds))
        client.publish(f"vibration/{name}", samples.astype("<f4").tobytes(), qos=1)
    time.sleep(1)
