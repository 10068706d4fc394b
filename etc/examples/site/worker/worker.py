"""Answers each reading with a result. Needs: pip install 'pynng>=0.9'
Usage: worker.py [ADDRESS]. Configuration: site/tidegate.toml"""
import faulthandler
import json
import math
import os
import signal
import sys
import time
import traceback
from pathlib import Path

import pynng

LIMIT = 30
TIME_LIMIT = 10  # Seconds for one reading. Keep it below the bridge's work_timeout, which is 60.
ADDRESS = sys.argv[1] if len(sys.argv) > 1 else "ipc:///tmp/tidegate-site.ipc"


def analyse(device, payload, value):
    """Returns the result as bytes. An empty one publishes nothing. value is None if the payload is not a number."""
    return b"" if value is None else json.dumps({"value": value, "alarm": value > LIMIT}).encode()


def number(payload):
    try:
        value = float(payload.rstrip(b"\0"))  # Devices written in C may send a closing NUL.
    except ValueError:
        return None
    return value if math.isfinite(value) else None


def log_once(mistake, text, logged=set()):
    if mistake not in logged:
        logged.add(mistake)
        print(text, file=sys.stderr)


def answer(job):
    topic, _, payload = job.partition(b"#")
    try:
        result = analyse(topic.decode().split("/")[1], payload, number(payload))
        if not isinstance(result, (bytes, bytearray)):
            raise TypeError(f"analyse() must return bytes, not {type(result).__name__}")
        return bytes(result)
    except (Exception, SystemExit) as error:
        # Mistakes are told apart by their type and place, since their text often quotes the reading.
        place = frozenset((frame.filename, frame.lineno) for frame in traceback.extract_tb(error.__traceback__))
        log_once((type(error), place), f"failed on {topic.decode()}\n{traceback.format_exc()}")
        return json.dumps({"error": f"{type(error).__name__}: {error}"[:500]}).encode()


if "RUNTIME_DIRECTORY" in os.environ:  # Tells service.ini that this start has not failed.
    Path(os.environ["RUNTIME_DIRECTORY"], "starts").unlink(missing_ok=True)
signal.signal(signal.SIGINT, signal.SIG_DFL)  # Python would notice Ctrl-C only with the next job.
with pynng.Rep0(recv_max_size=0) as socket:
    while not socket.dialers:  # NNG would wait too, but without saying what is wrong. It reconnects by itself.
        try:
            socket.dial(ADDRESS, block=True)
        except pynng.NNGException as error:
            log_once(str(error), f"cannot connect to {ADDRESS}: {error}; still trying")
            time.sleep(0.5)
    while True:
        job = socket.recv_msg().bytes
        faulthandler.dump_traceback_later(TIME_LIMIT, exit=True)  # Shows where analyse() hangs, and ends the worker.
        socket.send(answer(job))
        faulthandler.cancel_dump_traceback_later()
