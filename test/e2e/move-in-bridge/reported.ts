// The differences that `convert` reports, each with the change that takes exactly that difference out of a comparison.
// A row applies only to a file for which its text was printed, with a line of that file.
import type { RandomFile } from './file.ts';
import type { Script, Step } from './script.ts';

export interface Trial {
  readonly told: readonly string[];
  /** What both brokers run. */
  file: RandomFile;
  script: Script;
  /** Added to the converted file. */
  keys: string;
  /** The messages of which mosquitto sends a copy for each topic line. */
  repeated: 'none' | 'retained' | 'all';
}

interface Reported {
  readonly text: RegExp;
  /** @param line the index of the reported line */
  allow(trial: Trial, line: number, found: RegExpExecArray): void;
}

type Publish = Extract<Step, { do: 'publish' }>;

function rewrite(trial: Trial, line: number, text = ''): void {
  trial.file = { ...trial.file, lines: trial.file.lines.with(line, text) };
}

function append(trial: Trial, line: number, text: string): void {
  rewrite(trial, line, `${trial.file.lines[line]}\n${text}`);
}

function without(trial: Trial, ...keys: string[]): void {
  for (const [line, text] of trial.file.lines.entries()) if (keys.includes(text.split(' ')[0])) rewrite(trial, line);
}

function restep(trial: Trial, change: (step: Step) => Step): void {
  trial.script = { ...trial.script, steps: trial.script.steps.map(change) };
}

function republish(trial: Trial, change: (step: Publish) => Partial<Publish> | false): void {
  restep(trial, (step) => (step.do === 'publish' ? { ...step, ...change(step) } : step));
}

/** Clears RETAIN in what is published while a line is down. */
function withoutChanges(trial: Trial): void {
  let down = trial.file.bridges.length;
  restep(trial, (step) => {
    if (step.do === 'restart') down = trial.file.bridges.length;
    else if ('remote' in step) down += step.do === 'reconnect' ? -1 : 1;
    return step.do === 'publish' && down > 0 ? { ...step, retain: false } : step;
  });
}

/** A line `both` returns a message unchanged, which shows only if one side has changed or lost it meanwhile. */
function withoutReturns(trial: Trial, line: number): void {
  const { lines, bridges } = trial.file;
  const has = (pattern: RegExp): boolean => lines.some((text) => pattern.test(text));
  const alone = bridges.length === 1 && !trial.told.some((message) => message.includes('overlaps line'));
  const unchanged = / both/.test(lines[line]) && alone && !has(/(try_private|outgoing_retain) false/);
  withoutChanges(trial);
  // It could return at a lower QoS, or without its properties.
  republish(trial, ({ retain }) => retain && (unchanged ? { qos: 0, properties: false } : { retain: false }));
  // The bridge cannot tell that the session is lost.
  if (has(/^cleansession true|mqttv31$/))
    restep(trial, (step) => (step.do === 'replace' ? { ...step, do: 'cut' } : step));
}

/** mosquitto's repetitions take room in a queue, and may be queued where the first copy, at QoS 0, is not. */
function withRepetitions(trial: Trial): void {
  if (trial.file.short) without(trial, 'max_queued_messages', 'max_queued_bytes');
  withoutChanges(trial);
  trial.repeated = trial.file.lines.includes('bridge_protocol_version mqttv50') ? 'all' : 'retained';
  for (const [line, text] of trial.file.lines.entries()) {
    const [own, ...appended] = text.split('\n');
    const [key, pattern, direction = 'out', qos = '0', ...prefixes] = own.split(' ');
    if (key === 'topic' && qos === '0')
      rewrite(trial, line, [[key, pattern, direction, 1, ...prefixes].join(' '), ...appended].join('\n'));
  }
}

const REPORTED: readonly Reported[] = [
  {
    text: /(upgrade_outgoing_qos|allow_duplicate_messages): not carried over|(bridge_bind_address): applies here/,
    allow: (trial, line) => rewrite(trial, line),
  },
  {
    text: /QoS 0 messages count against the limits/,
    allow: (trial, line) => {
      const restarts = trial.script.steps.some((step) => step.do === 'restart');
      if (trial.file.short || (restarts && trial.file.lines.includes('persistence true'))) rewrite(trial, line);
    },
  },
  {
    text: /also disconnects on a refused message/,
    allow: (trial, line) =>
      trial.file.lines.some((text) => /^(acl_file|message_size)/.test(text)) && rewrite(trial, line),
  },
  { text: /counts topics and overhead/, allow: (trial, line) => trial.file.short && rewrite(trial, line) },
  { text: /topic lines do not forward the state|mosquitto may withhold/, allow: (trial, line) => rewrite(trial, line) },
  { text: /its retained messages go back only/, allow: withoutReturns },
  { text: /overlaps line/, allow: withRepetitions },
  {
    text: /the topic "(.+)" itself loses the prefix/,
    allow: (trial, _, [, parent]) => republish(trial, ({ topic }) => topic === parent && { topic: `${parent}/k` }),
  },
  {
    text: /mosquitto unsubscribes it again/,
    allow: (trial, line) => append(trial, line, 'bridge_attempt_unsubscribe false'),
  },
  {
    text: /the state of (\w+) below \$SYS is still retained/,
    allow: (trial, _, [, name]) => {
      const { lines } = trial.file;
      const next = lines.findIndex((text, i) => i > lines.indexOf(`connection ${name}`) && text.startsWith('topic '));
      append(trial, next, 'notifications false');
    },
  },
  {
    text: /RETAIN is cleared in incoming messages/,
    allow: (trial) => republish(trial, ({ by }) => typeof by === 'number' && { retain: false }),
  },
  {
    text: /discards incoming QoS 2 messages/,
    allow: (trial) => republish(trial, ({ by, qos }) => typeof by === 'number' && qos === 2 && { qos: 1 }),
  },
  {
    text: /drops larger incoming messages/,
    allow: (trial) => republish(trial, ({ by, payload }) => typeof by === 'number' && { payload: payload.slice(0, 9) }),
  },
  {
    text: /add "(user \w+)" and "(topic .+)" to the acl_file, and their \$ topics/,
    allow: (trial, _, [, user, right]) => {
      const { files } = trial.file;
      const dollars = 'topic write $SYS/#\ntopic write $app/#\n';
      trial.file = {
        ...trial.file,
        files: { ...files, 'main.acl': `${files['main.acl']}${user}\n${right}\n${dollars}` },
      };
    },
  },
  {
    text: /the queue of (\w+) is full.* (queue\.overflow = \w+)/,
    allow: (trial, _, [, name, key]) => {
      trial.keys += `bridges.mqtt.${name}.${key}\n`;
    },
  },
];

/** The trial of a file, clear of the differences in these lines of `convert`. */
export function allowing(file: RandomFile, script: Script, told: readonly string[]): Trial {
  const trial: Trial = { told, file, script, keys: '', repeated: 'none' };
  for (const message of told) {
    const line = Number(/mosquitto\.conf:(\d+):/.exec(message)?.[1]) - 1;
    for (const { text, allow } of REPORTED) {
      const found = text.exec(message);
      if (found !== null && line >= 0) allow(trial, line, found);
    }
  }
  return trial;
}
