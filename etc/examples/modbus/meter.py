"""Simulates a Modbus TCP meter with a power of 3200.5 W and an energy of 1520.25 kWh. Needs only Python.
Configuration: modbus/tidegate.conf"""
import socketserver
import struct

REGISTERS = struct.pack(">ff", 3200.5, 1520.25)


class Meter(socketserver.StreamRequestHandler):
    def handle(self):
        while len(request := self.rfile.read(12)) == 12:
            serial, _, _, unit, function, first, count = struct.unpack(">HHHBBHH", request)
            data = REGISTERS[2 * first : 2 * (first + count)]
            self.wfile.write(struct.pack(">HHHBBB", serial, 0, 3 + len(data), unit, function, len(data)) + data)


socketserver.TCPServer.allow_reuse_address = True
socketserver.TCPServer(("127.0.0.1", 5020), Meter).serve_forever()
