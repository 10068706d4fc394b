// Preloaded, it hides the optional package koffi.
const Module = require('node:module');

const resolve = Module._resolveFilename;
Module._resolveFilename = (name, ...rest) => resolve.call(Module, name === 'koffi' ? './no-such-koffi' : name, ...rest);
