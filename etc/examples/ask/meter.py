"""Simulates the MQTT 5 energy meter m1, which answers requests for its registers. Needs: pip install paho-mqtt
Configuration: ask/tidegate.conf"""
import paho.mqtt.client as mqtt
from paho.mqtt.packettypes import PacketTypes
from paho.mqtt.properties import Properties

REGISTERS = {b"energy": ("1520.4", "kWh"), b"power": ("3.2", "kW")}


def answer(client, _, request):
    if not hasattr(request.properties, "ResponseTopic"):
        return
    value, unit = REGISTERS.get(request.payload, ("unknown register", ""))
    properties = Properties(PacketTypes.PUBLISH)
    properties.UserProperty = ("unit", unit)
    if hasattr(request.properties, "CorrelationData"):
        properties.CorrelationData = request.properties.CorrelationData
    client.publish(request.properties.ResponseTopic, value, qos=1, properties=properties)


api = [mqtt.CallbackAPIVersion.VERSION2] if hasattr(mqtt, "CallbackAPIVersion") else []  # paho 1 has none.
client = mqtt.Client(*api, protocol=mqtt.MQTTv5)
client.on_connect = lambda *_: client.subscribe("meter/m1/read", qos=1)
client.on_subscribe = lambda *_: print("m1 is ready", flush=True)
client.on_message = answer
client.connect("127.0.0.1", 1883)
client.loop_forever()
