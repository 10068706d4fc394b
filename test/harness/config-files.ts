// Writes configuration files to a folder and loads them, for tests of config/ and of the commands that use it.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Config, Loaded, Problem } from '../../src/gateway/config/config.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { ConfigError } from '../../src/gateway/config/problem.ts';
import { tempFolder } from './folders.ts';

export interface Given {
  readonly ext?: string;
  readonly env?: Readonly<Record<string, string>>;
  readonly set?: readonly string[];
  /** Other files in the same folder. */
  readonly files?: Readonly<Record<string, string | Uint8Array>>;
}

/** Loads the text as c.<ext>; `{dir}` in it is its folder. */
export function load(text: string | Uint8Array, given: Given = {}): Loaded {
  const dir = tempFolder(given.files);
  const file = `c.${given.ext ?? 'conf'}`;
  writeFileSync(join(dir, file), typeof text === 'string' ? text.replaceAll('{dir}', dir) : text);
  return loadConfig({ file, env: given.env ?? {}, set: given.set ?? [], cwd: dir });
}

export function config(text: string, given: Given = {}): Config {
  return load(text, given).config;
}

/** The errors in the text, as "line:column key: message". Fails if there are none. */
export function problems(text: string | Uint8Array, given: Given = {}): string[] {
  try {
    load(text, given);
  } catch (error) {
    if (error instanceof ConfigError) return error.problems.map(brief);
    throw error;
  }
  throw new Error('the configuration is valid');
}

export function warnings(text: string, given: Given = {}): string[] {
  return load(text, given).warnings.map(brief);
}

function brief({ at, key, message }: Problem): string {
  return `${at.line > 0 ? `${at.line}:${at.column}` : at.file} ${key}: ${message}`;
}
