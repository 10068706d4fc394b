"""Moves a site of 1.2.0 over: the gateway then stores the readings itself, and install-worker.sh installs the worker.
It adds 40-site.conf to /etc/tidegate/tidegate.d, and leaves tidegate.toml as it is. It refuses a site whose rows that
file might get wrong, unless you have checked that and give --force. After an interruption, run it again.
Usage, as root: python3 move.py [--force]. See docs/guides/upgrade.md."""
import ast
import base64
import contextlib
import grp
import hashlib
import json
import math
import os
import secrets
import shutil
import sqlite3
import subprocess
import sys
import tempfile
import time
from pathlib import Path

ETC, OLD_WORKER = Path("/etc/tidegate"), Path("/opt/site/worker.py")
OLD_DATABASE, DATABASE = Path("/var/lib/tidegate-worker/readings.db"), Path("/var/lib/tidegate-readings/readings.db")
DROP_IN = Path(__file__).with_name("40-site.conf")
OLD_QUEUE, NEW_QUEUE = "nng:req:database", "nng:req:analytics"
# The digest() of each statement in the worker of 1.2.0, apart from analyse() and the constants.
OLD_CODE = """3ddb2696 ff3e4d4d b67c9dde 10f4eea8 cc7487a3 9e77b374 4f9b8491 6a6eacd0 0608867c 28a004e6
254400b3 5f3acf57 6d5036ab 3f348090 63caf965 3c3ad9ed c7597773 5e3b30a0 2c0f1a81""".split()
OLD_SETTINGS = """persistence.path = unused
bridges.nng.req.database {
  enable = true, req_url = "ipc:///run/tidegate/site.ipc", ipc_mode = "0660", ipc_group = tidegate-worker
  max_attempts = 0, window = 100
  work = [{ local_topic = "sensor/#", frame = topic, remote_topic = "{job_id} {time} {topic}", nng_delimiter = "#", result_topic = "result/{1}" }]
}"""
TABLE = "readings (job_id TEXT UNIQUE, time INTEGER, device TEXT, topic TEXT, payload BLOB, value REAL)"
# The old worker may have stored a reading without replying.
INSERT = """INSERT INTO readings (job_id, time, device, topic, payload, value) VALUES (?, ?, ?, ?, ?, ?)
  ON CONFLICT (job_id) DO NOTHING"""
ROWS_PER_COMMIT = 1000  # The gateway cannot write during a commit.


def run(*words):
    done = subprocess.run(words, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"{done.stderr}This has failed: {' '.join(map(str, words))}")
    return done.stdout


def settings(file):
    return json.loads(run("tidegate", "check", "-c", file, "--print"))


def digest(lines):
    code = "\n".join(line.rstrip() for line in lines if line.strip() and not line.lstrip().startswith("#"))
    return hashlib.sha256(code.encode(errors="replace")).hexdigest()[:8]


def read_worker():
    """Returns its edits outside analyse() and the constants, and the number of rows that it keeps."""
    text = OLD_WORKER.read_text("utf-8-sig", "replace")
    lines, end, edits, code, kept_rows = text.split("\n"), 0, [], [], 0
    for node in ast.parse(text).body:
        own, end = lines[end : node.end_lineno], node.end_lineno
        names = [getattr(target, "id", "") for target in node.targets] if isinstance(node, ast.Assign) else [""]
        if names == ["KEEP_ROWS"]:
            kept_rows = 0  # A number that cannot be read must not cost rows.
            with contextlib.suppress(Exception):
                kept_rows = int(eval(ast.get_source_segment(text, node.value), {"__builtins__": {}}))
        is_text = isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        if not (is_text or all(map(str.isupper, names)) or getattr(node, "name", "") == "analyse"):
            code.append(digest(own))
            if code[-1] not in OLD_CODE:
                edits.append(f"{OLD_WORKER}:{node.lineno}: {lines[node.lineno - 1]}")
    return edits or ([] if code == OLD_CODE else [f"{OLD_WORKER}: statements are missing, or in another order"]), kept_rows


def drop_in(is_forced):
    """Returns the text for this site, once the gateway has accepted it. Changes nothing."""
    own, (edits, kept_rows) = settings(ETC / "tidegate.toml"), read_worker()
    with tempfile.TemporaryDirectory() as folder:
        Path(folder, "old.conf").write_text(OLD_SETTINGS)
        old = settings(f"{folder}/old.conf")
        if own["bridges"]["nng"]["req"].get("database") != old["bridges"]["nng"]["req"]["database"]:
            edits.append(f"{ETC}/tidegate.toml: bridges.nng.req.database")
        if edits and not is_forced:
            sys.exit("\n".join(edits) + f"""
These differ from 1.2.0, so the site runs as before. If they change a row or a job, carry them into {DROP_IN}:
number() is now set.value, and store() the rest of rules.store. Then run this script with --force.""")
        keys = [f"tables.readings.keep_rows = {kept_rows}"]
        if kept_rows == 0:
            print("KEEP_ROWS is no plain number, so all rows are kept.", file=sys.stderr)
        if own["persistence"]["ack_delay"] == old["persistence"]["ack_delay"]:
            keys.append("persistence.ack_delay = 750ms")
        server = own["http_server"]
        if server and server["auth_type"] == "basic" and not (server["password"] or server["users"]):
            keys.append(f'http_server {{ username = admin, password = "{secrets.token_urlsafe(18)}" }}')
        for name, bridge in own["bridges"]["mqtt"].items():
            for topic in [rule["remote_topic"] for rule in bridge["forwards"] if rule["local_topic"] == "result/#"]:
                rule = {"local_topic": "alarm/#", "remote_topic": topic.replace("result/#", "alarm/#"), "qos": 1}
                keys.append(f"bridges.mqtt.{json.dumps(name)}.forwards += {json.dumps(rule)}")
        text = "\n".join([DROP_IN.read_text(), *keys, ""])
        shutil.copytree(ETC, f"{folder}/etc", ignore_dangling_symlinks=True)
        Path(folder, "etc/tidegate.d").mkdir(exist_ok=True)
        Path(folder, "etc/tidegate.d", DROP_IN.name).write_text(text)
        if "database" in settings(f"{folder}/etc/tidegate.toml")["bridges"]["nng"]["req"]:
            sys.exit(f'A later file in {ETC}/tidegate.d has the bridge "database". Remove it there.')
    return text


def take_over_database():
    """The old worker stays in /opt/site, for going back. The link keeps it from starting a second database."""
    has_old = OLD_DATABASE.is_file() and not OLD_DATABASE.is_symlink()
    if has_old and DATABASE.exists():
        sys.exit(f"{DATABASE} is in the way of {OLD_DATABASE}: move one of them away")
    run("install", "-D", "-m", "0640", "-g", "tidegate", "-t", ETC / "1.2.0", ETC / "tidegate.toml", "/etc/systemd/system/tidegate-worker.service")
    run("systemctl", "disable", "--now", "tidegate-worker")
    if has_old:
        # With all rows in one file, the move is a single step.
        with contextlib.closing(sqlite3.connect(OLD_DATABASE, timeout=10)) as database:
            is_busy = database.execute("PRAGMA wal_checkpoint(TRUNCATE)").fetchone()[0]
        if is_busy:
            run("systemctl", "enable", "--now", "tidegate-worker")
            sys.exit(f"another program is using {OLD_DATABASE}: end it, and run this script again")
    run("groupadd", "--force", "--system", "tidegate-readings")
    run("install", "-d", "-m", "2750", "-o", "tidegate", "-g", "tidegate-readings", DATABASE.parent)
    if has_old:
        run("rm", "-f", f"{OLD_DATABASE}-wal", f"{OLD_DATABASE}-shm")
        run("mv", OLD_DATABASE, DATABASE)
    with contextlib.closing(sqlite3.connect(DATABASE)) as database:
        database.execute(f"CREATE TABLE IF NOT EXISTS {TABLE}")  # The old worker may never have run.
    run("chown", "-h", "tidegate:tidegate-readings", DATABASE)
    run("ln", "-sfn", DATABASE, OLD_DATABASE)
    for reader in grp.getgrnam("tidegate-worker").gr_mem:
        run("usermod", "-aG", "tidegate-readings", reader)


def queue_command(*words):
    return ["tidegate", "ctl", "-c", ETC / "tidegate.toml", "--json", "queue", *words]


def old_queue():
    return next((one for one in json.loads(run(*queue_command("list", "--search", OLD_QUEUE))) if one["name"] == OLD_QUEUE), None)


def number(payload):
    with contextlib.suppress(ValueError):
        value = float(payload.rstrip(b"\0"))
        return value if math.isfinite(value) else None


def store_jobs(database, *options):
    with subprocess.Popen(queue_command("export", *options, OLD_QUEUE), stdout=subprocess.PIPE) as export:
        while lines := [line for _, line in zip(range(ROWS_PER_COMMIT), export.stdout)]:
            rows = []
            for job in map(json.loads, lines):
                topic, payload = job["topic"], base64.b64decode(job["payload_base64"])
                device = topic.removeprefix("sensor/").split("/")[0]
                rows.append((job.get("job_id"), job["queued_at"], device, topic, payload, number(payload)))
            with database:
                database.executemany(INSERT, rows)
    if export.returncode != 0:
        sys.exit("jobs of 1.2.0 still wait in the gateway: run this script again")


def hand_over(waiting):
    """Stores the readings that wait for the old worker. Those that fit into the new one's queue get their results."""
    print(f"storing {waiting['messages'] + waiting['dead_letters']} readings that waited for the old worker, by its original number()")
    with contextlib.closing(sqlite3.connect(DATABASE, timeout=60)) as database:
        database.execute("PRAGMA synchronous = FULL")
        store_jobs(database)
        store_jobs(database, "--dead")
    run(*queue_command("move", OLD_QUEUE, NEW_QUEUE))
    while (queue := old_queue()) and queue["moving_to"]:
        time.sleep(1)
    if queue:
        print(f"{queue['messages'] + queue['dead_letters']} of them get no result", file=sys.stderr)
        run(*queue_command("delete", OLD_QUEUE))


def main():
    if sys.argv[1:] not in ([], ["--force"]) or os.geteuid() != 0:
        sys.exit("usage, as root: python3 move.py [--force]")
    os.umask(0o027)
    os.environ["PATH"] += ":/usr/sbin"
    installed = ETC / "tidegate.d" / DROP_IN.name
    if not installed.exists():
        if not OLD_WORKER.exists() or settings(ETC / "tidegate.toml")["tables"] and OLD_DATABASE.is_symlink():
            sys.exit("this box has no site of 1.2.0")
        text = drop_in("--force" in sys.argv)
        take_over_database()
        run("install", "-d", "-m", "0700", "-o", "tidegate", "-g", "tidegate", installed.parent)
        with tempfile.NamedTemporaryFile("w", dir=installed.parent, prefix=".", delete=False) as draft:
            draft.write(text)
        shutil.chown(draft.name, "tidegate", "tidegate")
        os.sync()
        os.rename(draft.name, installed)
        os.sync()
    run("systemctl", "restart", "tidegate")
    if waiting := old_queue():
        hand_over(waiting)
    print(f"""The gateway now stores the readings in {DATABASE}, for the group tidegate-readings. Restart your dashboards.
The new keys, with the password of the console, are in {installed}.
Put your analyse() into worker/worker.py, and run install-worker.sh.""")


if __name__ == "__main__":
    main()
