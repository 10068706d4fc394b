"""Knows the state of every machine from its start, and since when. Needs: pip install 'pynng>=0.9'
Configuration: state/tidegate.conf"""
import json
import time

import pynng

states = {}
with pynng.Sub0(topics=b"", recv_buffer_size=8192) as socket:
    socket.dial("ipc:///tmp/tidegate-state.ipc", block=False)
    while True:
        message = json.loads(socket.recv_msg().bytes)
        machine, state = message["topic"].split("/")[1], message.get("payload", "unreadable")
        if state:
            states[machine] = state
        else:
            states.pop(machine, None)  # An empty payload deletes a retained message.
        since = time.strftime("%X", time.localtime(message["time"] / 1000)) if "time" in message else "unknown"
        running = sum(one == "running" for one in states.values())
        print(f"{machine} is {state or 'gone'} since {since}; {running} of {len(states)} are running", flush=True)
