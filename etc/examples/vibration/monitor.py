"""Reports the strength and main frequency of each block of samples. Needs: pip install 'pynng>=0.9' numpy
Configuration: vibration/tidegate.conf"""
import json

import numpy as np
import pynng

SAMPLES_PER_SECOND = 1024
LIMIT_RMS = 1.0


def analyse(frame):
    head, _, payload = frame.partition(b"#")
    time, _, topic = head.decode().partition(" ")
    samples = np.frombuffer(payload, "<f4")
    if len(samples) < 2 or not np.isfinite(samples).all():
        raise ValueError(f"no usable samples on {topic}")
    samples = samples - samples.mean(dtype=float)
    rms = float(np.sqrt(np.mean(np.square(samples, dtype=float))))
    peak_hz = float(np.abs(np.fft.rfft(samples)).argmax()) * SAMPLES_PER_SECOND / len(samples)
    return {"time": int(time) if time else None, "rms": round(rms, 2), "peak_hz": peak_hz, "alarm": rms > LIMIT_RMS}


with pynng.Rep0(recv_max_size=0) as socket:
    socket.dial("ipc:///tmp/tidegate-vibration.ipc", block=False)
    while True:
        try:
            reply = json.dumps(analyse(socket.recv_msg().bytes)).encode()
        except ValueError as error:  # The block is bad.
            reply = f"!failed {error}".encode()
        except OSError as error:  # A service that analyse() calls is away.
            reply = f"!later {error}".encode()
        socket.send(reply)
