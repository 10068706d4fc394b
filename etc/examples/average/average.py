"""Keeps a moving average for each machine. Start one copy for each core. Needs: pip install 'pynng>=0.9'
Configuration: average/tidegate.conf"""
import collections
import statistics

import pynng

readings = collections.defaultdict(lambda: collections.deque(maxlen=10))

with pynng.Rep0(dial="ipc:///tmp/tidegate-average.ipc", block_on_dial=False) as socket:
    while True:
        topic, _, payload = socket.recv().partition(b"#")
        try:
            load = float(payload.rstrip(b"\0"))  # Devices written in C may send a closing NUL.
            if not abs(load) < 1e300:  # Such a value, or "nan", would spoil ten averages.
                raise ValueError(load)
            readings[topic].append(load)
            result = b"%.2f" % statistics.fmean(readings[topic])
        except ValueError:
            result = b""  # Reply to every request. An empty reply publishes nothing.
        socket.send(result)
