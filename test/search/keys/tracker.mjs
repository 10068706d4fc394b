// Loaded into a gateway before its code: reports the path of each value of the configuration when it is first read.
// A spread, a rest pattern and JSON.stringify() copy a value without using it, so they do not count.
import { writeSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const REPORT_FD = 3;
const getters = new WeakSet();
const reported = new Set();
let isCopying = false;

function define(object, key, get) {
  const open = { enumerable: true, configurable: true };
  const set = (value) => Object.defineProperty(object, key, { ...open, value, writable: true });
  Object.defineProperty(object, key, { ...open, get, set });
}

function track(value, path) {
  if (Array.isArray(value)) return value.map((item, i) => track(item, `${path}.${i}`));
  if (value instanceof Map) return new Map([...value].map(([name, item]) => [name, track(item, `${path}.${name}`)]));
  if (value?.constructor !== Object) return value;
  const tracked = {};
  for (const [key, member] of Object.entries(value)) {
    const [place, inner] = [`${path}.${key}`, track(member, `${path}.${key}`)];
    const get = () => {
      if (!isCopying && !reported.has(place)) writeSync(REPORT_FD, `${place}\n`);
      if (!isCopying) reported.add(place);
      return inner;
    };
    getters.add(get);
    define(tracked, key, get);
  }
  return tracked;
}

function copy(to, from, without = []) {
  for (const key of Reflect.ownKeys(Object(from))) {
    const { enumerable, get } = Object.getOwnPropertyDescriptor(from, key);
    if (!enumerable || without.includes(key)) continue;
    if (getters.has(get)) define(to, key, get);
    else Object.defineProperty(to, key, { value: from[key], enumerable, configurable: true, writable: true });
  }
  return to;
}

if (isMainThread) {
  const { stringify } = JSON;
  JSON.stringify = (...args) => {
    isCopying = true;
    try {
      return stringify(...args);
    } finally {
      isCopying = false;
    }
  };
  globalThis.tracker = {
    track: (config) => track(config, ''),
    spread: copy,
    rest: (from, keys) => copy({}, from, keys),
  };
}
