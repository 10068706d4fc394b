// Runs `tidegate convert` in a temporary folder and captures exit code, output and diagnostics. For import tests.
import { Writable } from 'node:stream';
import type { Loaded } from '../../src/gateway/config/config.ts';
import { loadConfig } from '../../src/gateway/config/load.ts';
import { type ConvertOptions, convert } from '../../src/tools/cli/convert.ts';
import { tempFolder } from './folders.ts';

class Sink extends Writable {
  text = '';
  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.text += chunk.toString();
    done();
  }
}

export interface Conversion {
  readonly code: number;
  readonly out: string;
  readonly err: string;
  /** Lines of standard error. */
  readonly told: readonly string[];
  readonly cwd: string;
  /** The output, loaded as `check` would load it. */
  load(): Loaded;
}

/** Converts `text` as `name`, with `files` in the same folder. Errors from convert() propagate. */
export function converted(
  text: string | Uint8Array,
  name = 'mosquitto.conf',
  files: Readonly<Record<string, string>> = {},
  options: Partial<ConvertOptions> = {},
  env: Readonly<Record<string, string>> = {},
): Conversion {
  const made = tempFolder({ ...files, [name]: text });
  const [stdout, stderr] = [new Sink(), new Sink()];
  const code = convert({ file: name, ...options }, { stdout, stderr }, { cwd: made, env });
  const told = stderr.text.split('\n').filter((line) => line !== '');
  return {
    code,
    out: stdout.text,
    err: stderr.text,
    told,
    cwd: made,
    load: () => loadConfig({ text: { text: stdout.text, dialect: 'hocon' }, env: {}, cwd: made }),
  };
}
