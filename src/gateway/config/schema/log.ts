// The keys of log, with type, default and description. Data for schema.ts; to add a key, add a row here, use it in
// cli/start.ts and run `make docs`. Keys shared with NanoMQ keep its names, units and meanings.
import { isAbsolute, join } from 'node:path';
import { block, ignored, list } from './blocks.ts';
import { int, size, text, word } from './keys.ts';
import { ALWAYS, isSet, type KeyScope, where } from './when.ts';

const TO_FILE = where<readonly string[]>('to', 'without file in log.to', (targets) => targets.includes('file'));

/** The log file, whether or not it is used; it may be relative to the working directory. */
export function logPath({ dir, file }: { readonly dir: string; readonly file: string }): string {
  return isAbsolute(file) ? file : join(dir, file);
}

function logFile(_: string, scope: KeyScope): string {
  return logPath({ dir: scope.value('dir') ?? '', file: scope.value('file') ?? '' });
}

export const LOG = block(
  {
    level: word(['trace', 'debug', 'info', 'warn', 'error', 'fatal'], {
      default: 'warn',
      text: 'Lowest level that is logged.',
      when: ALWAYS,
    }),
    to: list(word(['console', 'file', 'syslog', 'uds', 'none'], { text: 'A target.' }), {
      single: true,
      restart: true,
      default: ['console'],
      text: 'Where log lines are written: console, file or both; none = nowhere.',
      when: ALWAYS,
    }),
    dir: text({
      file: 'log',
      fileOf: logFile,
      default: '',
      restart: true,
      text: 'Folder of the log file; empty = the working directory.',
      when: TO_FILE,
    }),
    file: text({
      file: 'log',
      fileOf: logFile,
      default: 'tidegate.log',
      restart: true,
      text: 'Name of the log file.',
      when: TO_FILE,
    }),
    rotation: block(
      {
        size: size({
          default: '10MB',
          restart: true,
          text: 'Size at which the log file is rotated. 0 = never.',
          when: ALWAYS,
        }),
        count: int({
          default: 5,
          max: 1000,
          restart: true,
          text: 'Number of old files to keep. 0 = all.',
          when: isSet('size'),
        }),
      },
      { unknown: 'warn', text: 'Rotation of the log file.', when: TO_FILE },
    ),
    format: word(['auto', 'json', 'pretty'], {
      default: 'auto',
      restart: true,
      text: 'Format of log lines. auto: pretty on a terminal, else json.',
      when: ALWAYS,
    }),
    uds_addr: ignored('logging to a Unix socket is not supported', 'text'),
  },
  { unknown: 'warn', text: 'Logging.' },
);
