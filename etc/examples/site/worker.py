"""Stores each job once in readings.db, and answers with a result. Needs: pip install pynng
Configuration: site/tidegate.toml"""
import contextlib
import json
import math
import sqlite3
import time
import traceback

import pynng

LIMIT = 30
GATHER_MS = 100  # The jobs of this time share one commit, which spares the disk.

database = sqlite3.connect("readings.db", timeout=10)
database.executescript("""PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
  CREATE TABLE IF NOT EXISTS readings
  (job_id TEXT UNIQUE, time INTEGER, device TEXT, topic TEXT, payload BLOB, value REAL)""")


def number(payload):
    try:
        value = float(payload.rstrip(b"\0"))  # Devices written in C may send a closing NUL.
    except ValueError:
        return None
    return value if math.isfinite(value) else None


def analyse(device, payload, value):
    """Returns the result. An empty one publishes nothing."""
    return b"" if value is None else json.dumps({"value": value, "alarm": value > LIMIT}).encode()


def work(frame):
    head, _, payload = frame.partition(b"#")
    job_id, arrived, topic = head.decode().split(" ", 2)
    device, value = topic.removeprefix("sensor/").split("/")[0], number(payload)
    database.execute("INSERT INTO readings VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (job_id) DO NOTHING",
                     (job_id or None, arrived or None, device, topic, payload, value))
    try:
        return analyse(device, payload, value)
    except Exception:  # The reading is stored. If the worker ended here, it would get it again and again.
        traceback.print_exc()
        return b""


def gather(contexts):
    """Yields the jobs of one commit. Each has its own context, which takes its reply."""
    deadline = time.monotonic() + GATHER_MS / 1000
    for context in contexts:
        try:
            yield context, context.recv_msg().bytes
        except pynng.Timeout:
            return
        if time.monotonic() > deadline:
            return


with pynng.Rep0(recv_max_size=0, recv_timeout=GATHER_MS) as socket, contextlib.ExitStack() as stack:
    socket.dial("ipc:///tmp/tidegate-site.ipc", block=False)
    contexts = [stack.enter_context(socket.new_context()) for _ in range(100)]  # As many as the bridge's window.
    while True:
        replies = [(context, work(frame)) for context, frame in gather(contexts)]
        database.commit()  # If this fails, the worker ends, and the gateway keeps the jobs.
        for context, reply in replies:
            context.send(reply)
