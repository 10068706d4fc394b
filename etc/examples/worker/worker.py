"""Converts °C to °F, for the gateway of `tidegate init worker`. Needs: pip install 'pynng>=0.9'
If the variable OFFSET_FILE names a file, the number in it is added to each reading."""
import math
import os
from pathlib import Path

import pynng


def read_offset():
    """Stands for anything that may be away for a while, such as a database."""
    return float(Path(os.environ["OFFSET_FILE"]).read_text()) if "OFFSET_FILE" in os.environ else 0


def answer(payload):
    try:
        offset = read_offset()
    except (OSError, ValueError) as error:
        return f"!later cannot read the offset: {error}"  # The job comes again after a pause.
    try:
        fahrenheit = (float(payload.rstrip(b"\0")) + offset) * 1.8 + 32  # Devices written in C may send a closing NUL.
    except ValueError:
        fahrenheit = math.nan
    return f"{fahrenheit:g}" if math.isfinite(fahrenheit) else "!failed not a number"  # That makes a dead letter.


with pynng.Rep0(dial="ipc:///tmp/tidegate-work.ipc", block_on_dial=False) as socket:
    while True:
        socket.send(answer(socket.recv_msg().bytes).encode())  # recv() raises an error for an empty payload.
