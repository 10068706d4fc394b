"""Keeps a moving average for each machine. Start one copy for each core. Needs: pip install pynng"""
import collections
import statistics

import pynng

readings = collections.defaultdict(lambda: collections.deque(maxlen=10))

with pynng.Rep0(dial="ipc:///tmp/tidegate-average.ipc", block_on_dial=False) as socket:
    while True:
        topic, _, payload = socket.recv().partition(b"#")
        try:
            readings[topic].append(float(payload))
            result = b"%.2f" % statistics.fmean(readings[topic])
        except ValueError:
            result = b""  # Reply to every request. An empty reply publishes nothing.
        socket.send(result)
