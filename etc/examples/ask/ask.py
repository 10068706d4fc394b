"""Asks a meter for a register: python3 ask.py [METER [REGISTER]]. Needs: pip install 'pynng>=0.9'
Configuration: ask/tidegate.conf"""
import base64
import json
import os
import sys
import time

import pynng

TIMEOUT_SECONDS = 5


def ask(gateway, answers, topic, payload):
    token = base64.b64encode(os.urandom(12)).decode()
    properties = {"response_topic": "answer/meters", "correlation_data": token}
    gateway.send(json.dumps({"topic": topic, "payload": payload, "qos": 1, "properties": properties}).encode())
    receipt = json.loads(gateway.recv_msg().bytes)
    if "error" in receipt:
        sys.exit(f"not published: {receipt['error']}")
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while True:
        answers.recv_timeout = max(1, int((deadline - time.monotonic()) * 1000))
        answer = json.loads(answers.recv_msg().bytes)
        if answer.get("properties", {}).get("correlation_data") == token:  # Other answers are late, or for other processes.
            return answer


meter = sys.argv[1] if len(sys.argv) > 1 else "m1"
register = sys.argv[2] if len(sys.argv) > 2 else "energy"
# Without timeouts, the question would wait out an outage of the gateway.
timeouts = {"send_timeout": TIMEOUT_SECONDS * 1000, "recv_timeout": TIMEOUT_SECONDS * 1000}
with pynng.Sub0(topics=b"", recv_buffer_size=8192) as answers, pynng.Req0(**timeouts) as gateway:
    # Connect before you ask, or a quick answer finds no subscriber.
    answers.dial("ipc:///tmp/tidegate-answers.ipc", block=True)
    gateway.dial("ipc:///tmp/tidegate-ask.ipc", block=True)
    try:
        answer = ask(gateway, answers, f"meter/{meter}/read", register)
    except pynng.Timeout:
        sys.exit(f"{meter} does not answer")
    print(answer.get("payload", "unreadable"), dict(answer["properties"].get("user_properties", [])).get("unit", ""))
