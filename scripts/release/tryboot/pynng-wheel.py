"""Packs this Python's pynng as a wheel for the emulated box, which has no network and may have another processor.
The compiled module is replaced by one that calls the box's own libnng through cffi.
Usage: pynng-wheel.py ROOT_OF_THE_BOX FOLDER"""
import pathlib
import re
import sys
import tempfile
import zipfile

import cffi
import pynng
import sniffio
from pynng._nng import ffi, lib

MODULE = '''import contextlib, types
from ._declared import ffi as declared
library = declared.dlopen("libnng.so.1", declared.RTLD_NOW | declared.RTLD_NODELETE)  # Its threads outlive Python.
lib = types.SimpleNamespace(**{constants})
for name in {functions}:
    with contextlib.suppress(declared.error):  # The box's libnng may be older.
        setattr(lib, name, getattr(library, name))

class Ffi:
    def __getattr__(self, name):
        return getattr(declared, name)

    def def_extern(self):
        return lambda f: setattr(lib, f.__name__, declared.callback({callbacks}[f.__name__], f))

ffi = Ffi()
'''


def declarations(functions):
    """The C declarations of the compiled module, read back from it."""
    typedefs, structs, unions = ffi.list_types()
    types = {name: ffi.typeof(name) for name in typedefs}
    yield from (f"typedef int {name};" for name, kind in types.items() if kind.kind == "enum")
    for name in [f"struct {one}" for one in structs] + [f"union {one}" for one in unions]:
        fields = ffi.typeof(name).fields
        body = "" if not fields else "{%s}" % "".join(f"{ffi.getctype(field.type, key)};" for key, field in fields)
        yield f"{name} {body};"
    yield from (f"typedef {ffi.getctype(kind, name)};" for name, kind in types.items() if kind.kind != "enum")
    yield from (re.sub(r"\(\*\)", f" {name}", kind, count=1) + ";" for name, kind in functions.items())


root, folder = map(pathlib.Path, sys.argv[1:])
members = {name: getattr(lib, name) for name in dir(lib)}
constants = {name: value for name, value in members.items() if isinstance(value, int)}
signatures = {name: ffi.typeof(value).cname for name, value in members.items() if name not in constants}
callbacks = {name: kind for name, kind in signatures.items() if name.startswith("_")}
functions = {name: kind for name, kind in signatures.items() if name not in callbacks}
builder = cffi.FFI()
builder.cdef(re.sub(r"enum \w+", "int", "\n".join(declarations(functions))))
builder.set_source("_declared", None)

folder.mkdir()
version = "0.9"  # What the manual and tidegate-worker ask for. This Python's pynng stands in for it, even if it is older.
with zipfile.ZipFile(folder / f"pynng-{version}-py3-none-any.whl", "w") as wheel, tempfile.TemporaryDirectory() as scratch:
    for package in pynng, sniffio:
        for file in pathlib.Path(package.__file__).parent.glob("*.py"):
            wheel.write(file, f"{package.__name__}/{file.name}")
    for file in root.glob("usr/lib/python3/dist-packages/_cffi_backend*.so"):
        wheel.write(file, file.name)
    wheel.write(builder.compile(scratch), "pynng/_declared.py")
    wheel.writestr("pynng/_nng.py", MODULE.format(constants=constants, functions=list(functions), callbacks=callbacks))
    info = f"pynng-{version}.dist-info"
    wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: pynng\nVersion: {version}\n")
    wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
    wheel.writestr(f"{info}/RECORD", "")
