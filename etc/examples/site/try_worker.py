"""For install-worker.sh: starts worker.py, gives it the newest reading, and exits with 1 unless it answers.
If there is none yet, one is made up, and the answer may be an error. Usage: try_worker.py DATABASE"""
import contextlib, sqlite3, subprocess, sys, tempfile, time

import pynng

NEWEST = "SELECT CAST(topic || '#' || payload AS BLOB) FROM readings ORDER BY rowid DESC LIMIT 1"
PATIENCE = 120  # Seconds: a small box loads a large model slowly.

newest = result = None
with contextlib.suppress(sqlite3.Error), contextlib.closing(sqlite3.connect(f"file:{sys.argv[1]}?mode=ro", uri=True)) as database:
    (newest,) = database.execute(NEWEST).fetchone() or [None]
job = newest or b"sensor/trial/heat#21.5"
with tempfile.TemporaryDirectory() as folder, pynng.Req0(listen=f"ipc://{folder}/trial", send_timeout=200, recv_timeout=15_000) as socket:
    worker, end = subprocess.Popen([sys.executable, "worker.py", f"ipc://{folder}/trial"]), time.monotonic() + PATIENCE
    while not socket.pipes and worker.poll() is None and time.monotonic() < end:
        time.sleep(0.1)
    with contextlib.suppress(pynng.NNGException):
        socket.send(job)
        result = socket.recv_msg().bytes  # recv() fails on an empty answer.
    worker.kill()
    worker.wait()

if result is None or result.startswith(b'{"error"'):
    print(f"worker.py has answered the job {job[:200]} with {result or 'nothing'}", file=sys.stderr)
    sys.exit(result is None or newest is not None)
