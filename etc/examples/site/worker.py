"""Stores each job once in readings.db, and answers with a result. Needs: pip install pynng
Usage: worker.py [ADDRESS]. Configuration: site/tidegate.toml"""
import contextlib
import json
import math
import signal
import sqlite3
import sys
import time
import traceback

import pynng

LIMIT = 30
# A row is deleted once this many have followed it. It takes about 110 bytes, and up to twice its payload. A job that
# comes again is recognised only by its row, so keep more rows than the gateway can hold jobs: up to 6 million for each
# GB of its store.
KEEP_ROWS = 10_000_000
DELETE_ROWS = 1000  # In one step: few enough to be quick, and enough that most commits delete nothing.
GATHER_MS = 100  # The jobs of this time share one commit, which spares the disk.
ADDRESS = sys.argv[1] if len(sys.argv) > 1 else "ipc:///tmp/tidegate-site.ipc"


def analyse(device, payload, value):
    """Returns the result as bytes. An empty one publishes nothing. The reading is not in the database yet."""
    return b"" if value is None else json.dumps({"value": value, "alarm": value > LIMIT}).encode()


def number(payload):
    try:
        value = float(payload.rstrip(b"\0"))  # Devices written in C may send a closing NUL.
    except ValueError:
        return None
    return value if math.isfinite(value) else None


def work(frame):
    """Returns the job's row and its result."""
    head, _, payload = frame.partition(b"#")
    job_id, arrived, topic = head.decode().split(" ", 2)
    device, value = topic.removeprefix("sensor/").split("/")[0], number(payload)
    try:
        result = analyse(device, payload, value)
        if not isinstance(result, (bytes, bytearray)):
            raise TypeError(f"analyse() must return bytes, not {type(result).__name__}")
    except (Exception, SystemExit):  # If the worker ended here, it would get this job again and again.
        print(f"no result for a reading on {topic}\n{traceback.format_exc()}", end="", file=sys.stderr)
        result = b""
    return (job_id or None, arrived or None, device, topic, payload, value), bytes(result)


def store(database, rows):
    """Holds the lock only while it writes. If that fails, the worker ends, and the gateway keeps the jobs."""
    with database:
        database.executemany("INSERT INTO readings VALUES (?, ?, ?, ?, ?, ?) ON CONFLICT (job_id) DO NOTHING", rows)
        # By count and not by age, since a box's clock can jump.
        first, last = database.execute("SELECT (SELECT min(rowid) FROM readings), max(rowid) FROM readings").fetchone()
        if first is not None and last - first + 1 >= KEEP_ROWS + DELETE_ROWS:
            database.execute("DELETE FROM readings WHERE rowid < ?", (first + DELETE_ROWS,))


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


def connect(socket):
    """Waits for the gateway. NNG would do that too, but without saying what is wrong."""
    for dialer in socket.dialers:
        dialer.close()
    reason = None
    while not stop_signals:
        try:
            socket.dial(ADDRESS, block=True)
            if reason is not None:
                print(f"connected to {ADDRESS}", file=sys.stderr)
            return
        except pynng.NNGException as error:
            if reason != str(error):
                reason = str(error)
                print(f"cannot connect to {ADDRESS}: {reason}; still trying", file=sys.stderr)
            time.sleep(0.5)


def stop(received, _):
    """The first signal lets the current jobs finish. A second one ends the worker even if analyse() hangs."""
    stop_signals.append(received)
    for name in signal.SIGTERM, signal.SIGINT:
        signal.signal(name, signal.SIG_DFL)


stop_signals = []
signal.signal(signal.SIGTERM, stop)
signal.signal(signal.SIGINT, stop)

with contextlib.ExitStack() as stack:
    # Closing the database moves the newest rows from readings.db-wal into readings.db.
    database = stack.enter_context(contextlib.closing(sqlite3.connect("readings.db", timeout=10)))
    # Small pages and rare checkpoints spare the disk.
    database.executescript("""PRAGMA page_size = 1024; PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;
      PRAGMA wal_autocheckpoint = 4000; PRAGMA journal_size_limit = 8000000; CREATE TABLE IF NOT EXISTS readings
      (job_id TEXT UNIQUE, time INTEGER, device TEXT, topic TEXT, payload BLOB, value REAL)""")
    socket = stack.enter_context(pynng.Rep0(recv_max_size=0, recv_timeout=GATHER_MS))
    contexts = [stack.enter_context(socket.new_context()) for _ in range(100)]  # As many as the bridge's window.
    while not stop_signals:
        if not socket.pipes:
            connect(socket)
        jobs = [(context, *work(frame)) for context, frame in gather(contexts)]
        store(database, [row for _, row, _ in jobs])
        for context, _, result in jobs:
            context.send(result)
