"""Tests controller.py with a real gateway. Needs: pip install 'paho-mqtt>=2.1', and tidegate on the PATH.
Run it in this folder with: python3 -m unittest"""
import json, queue, shutil, subprocess, sys, tempfile, unittest

import paho.mqtt.client as mqtt


class Controller(unittest.TestCase):
    def start(self, *words, **options):
        process = subprocess.Popen(words, **options)
        self.addCleanup(lambda: (process.terminate(), process.communicate()))
        return process

    def test_the_battery_keeps_its_limit(self):
        folder = tempfile.mkdtemp()
        self.addCleanup(shutil.rmtree, folder)
        keys = ["listeners.tcp.bind=127.0.0.1:0", "http_server.port=0", f"persistence.path={folder}/store.db",
                f"listeners.unix.path={folder}/mqtt", f"bridges.nng.req.controller.req_url=ipc://{folder}/socket"]
        gateway = self.start("tidegate", "start", "-c", "tidegate.conf", *(f"--set={key}" for key in keys),
                             stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertTrue(any("GW-READY" in line for line in gateway.stdout), "the gateway has not started")
        self.start(sys.executable, "controller.py", f"ipc://{folder}/socket")

        setpoints = queue.Queue()
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, transport="unix")
        client.on_message = lambda _, __, message: setpoints.put(json.loads(message.payload)["watts"])
        client.connect(f"{folder}/mqtt")
        client.subscribe("battery/set")
        client.loop_start()
        self.addCleanup(client.disconnect)

        client.publish("limits/battery", "1000")
        for _ in range(30):  # The controller answers 0 until it has both inputs.
            client.publish("meter/grid", "5000")
            if watts := setpoints.get(timeout=30):
                break
        self.assertEqual(watts, -1000)
