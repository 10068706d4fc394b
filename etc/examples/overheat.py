# For `make start`. Run it with: pip install 'pynng>=0.9' && python3 etc/examples/overheat.py
import pynng

with pynng.Rep0(dial="ipc:///tmp/tidegate-heat.ipc", block_on_dial=False) as gateway:
    while True:
        try:
            verdict = b"too hot" if float(gateway.recv_msg().bytes) > 30 else b"fine"
        except ValueError:
            verdict = b"not a number"
        gateway.send(verdict)  # Until this reply, the gateway keeps the reading on disk.
