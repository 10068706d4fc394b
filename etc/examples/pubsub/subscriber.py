"""Prints every message below sensor/. Needs: pip install 'pynng>=0.9'
Configuration: pubsub/tidegate.conf"""
import pynng

with pynng.Sub0(topics=b"sensor/", recv_max_size=0, recv_buffer_size=8192) as socket:
    socket.dial("ipc:///tmp/tidegate-out.ipc", block=False)
    while True:
        topic, _, payload = socket.recv_msg().bytes.partition(b"#")
        print(topic.decode(), payload.decode(errors="replace"), flush=True)
