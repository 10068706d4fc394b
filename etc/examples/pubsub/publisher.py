"""Publishes a counter on result/count twice a second. Needs: pip install 'pynng>=0.9'
Configuration: pubsub/tidegate.conf"""
import itertools
import time

import pynng

with pynng.Pub0(dial="ipc:///tmp/tidegate-in.ipc", block_on_dial=False) as socket:
    for count in itertools.count(1):
        time.sleep(0.5)  # A pub0 socket discards what you send before it has connected.
        socket.send(b"result/count#%d" % count)
