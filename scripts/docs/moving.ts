// Generates docs/reference/from-mosquitto.md from the importer's tables and docs/reference/from-nanomq.md from the
// schema, so that the pages always match the program. Called by docs.ts.
import { MOSQUITTO_CHOICES } from '../../src/gateway/config/mosquitto/choices.ts';
import type { Option, OptionVerdict } from '../../src/gateway/config/mosquitto/option.ts';
import { OPTIONS } from '../../src/gateway/config/mosquitto/options.ts';
import { NANOMQ_CHOICES } from '../../src/gateway/config/nanomq/choices.ts';
import type { Inside, Key } from '../../src/gateway/config/schema/key.ts';
import { ROOT } from '../../src/gateway/config/schema/schema.ts';
import { NANOMQ_KEYS } from './nanomq-keys.ts';

const SCOPES: readonly (readonly [string, (option: Option) => boolean])[] = [
  [
    'The broker, security and log',
    ({ scope, key }) =>
      ['global', 'security', 'plugin'].includes(scope) || key === 'per_listener_settings' || key === 'include_dir',
  ],
  ['Listeners', ({ scope, key }) => scope === 'listener' || ['listener', 'port', 'bind_address'].includes(key)],
  ['Bridges', ({ scope, key }) => scope === 'bridge' || key === 'connection'],
];

const WORDS: Readonly<Record<Exclude<OptionVerdict, 'carried'>, string>> = {
  changed: 'changed',
  lost: 'left out',
  cosmetic: 'not needed',
  refused: 'refused',
};

function row(option: Option): string {
  const names = [option.key, ...(option.aliases ?? [])].map((name) => `\`${name}\``).join(', ');
  const since = option.since === undefined ? '' : ` (${option.since})`;
  const keys = option.to?.split(', ').map((key) => `\`${key}\``) ?? [];
  if (keys.some((key) => key.includes(' '))) throw new Error(`${option.key}: "to" takes only keys`);
  const to = keys.length === 0 ? '' : `becomes ${keys.join(', ')}`;
  const harmless = option.harmless === undefined ? '' : `no difference with \`${option.harmless}\``;
  const text = [to, option.text, harmless].filter((part) => part !== '').join('; ');
  const verdict = option.verdict === 'carried' ? '' : `**${WORDS[option.verdict]}**`;
  return `| ${names}${since} | ${[verdict, text].filter((part) => part !== '').join(': ')} |`;
}

function keepsName({ key, to, verdict, text, aliases, since, harmless }: Option): boolean {
  return (
    verdict === 'carried' &&
    to?.split('.').at(-1) === key &&
    !(to.includes(' ') || text || aliases || since || harmless)
  );
}

function table(title: string, fits: (option: Option) => boolean): string {
  const options = OPTIONS.filter(fits);
  const same = options.filter(keepsName).map(({ to }) => `\`${to}\``);
  const list = same.length > 0 ? [`These options are carried and keep their names: ${same.join(', ')}.`, ''] : [];
  const rows = options.filter((option) => !keepsName(option)).map(row);
  return [`### ${title}`, '', ...list, '| option | in Tidegate |', '|---|---|', ...rows].join('\n');
}

const INTRO = `# From mosquitto

[Moving in](../start/moving-in.md#from-mosquitto) has the steps. This page says what becomes of each option and of the database.

\`tidegate convert\` refuses anything that would weaken security: the exit code is 3 and nothing is written. \`--accept-weaker\` leaves such lines out
instead. For a file that mosquitto itself rejects, it reports the line and exits with code 78.
The output has passed every check of \`tidegate check\`.

Where mosquitto 2.0 and 2.1 differ, the import does what 2.0.11 does and says so, except where 2.1 is the safer one. Options before the
first \`listener\` open port 1883 on every address, as there. The order of \`include_dir\` is that of 2.0.11, without regard to case.

\`tidegate check\` and \`tidegate start\` recognise a mosquitto.conf and name the command.`;

const DATABASE = `## The database

| in mosquitto.db (format 6, of 2.0 and 2.1) | in the store |
|---|---|
| retained messages with properties, publisher and expiry | the same; expired ones are left out and counted |
| sessions with user name and expiry | the same; a session belongs to the user of its name, or to clients without one |
| subscriptions with QoS and options | the same |
| queued and unacknowledged outgoing messages | the same, with packet id, state and subscription identifiers |
| incoming QoS 2 messages whose PUBREL is missing | delivered now, the packet id remembered: they are not delivered twice |
| messages for a remote broker | in the queue of the bridge that \`-c\` has for it; for a bridge with \`local_clientid\`, add \`--bridge NAME=ID\` |
| wills of connected clients, $SYS | not in it, not taken |
`;

const DYNAMIC_SECURITY = `## Dynamic security

\`plugin mosquitto_dynamic_security.so\` for all listeners becomes \`auth.dynamic_security\`; its JSON file is copied to
\`FILE.dynamic-security.json\`, in the same format. \`mosquitto_ctrl dynsec\` works as it is, with all its commands. As there, an account decides
alone on its name; \`password_file\` and \`acl_file\` are asked about what it leaves open
([Accounts at run time](../features/accounts.md)).

| case | mosquitto 2.0.11 | Tidegate |
|---|---|---|
| role, group or priority changed | disconnects the clients concerned | clients stay connected; rights and subscriptions they lose end at once |
| password, client id changed, disabled, deleted | disconnects | disconnects |
| subscription made before its right was lost | stays in a stored session | ends, also in a stored session |
| \`$share/name/filter\` | compared as text: a denial of \`filter\` is evaded | a denial of \`filter\` counts too |
| \`%u\`, \`%c\` in a topic | plain text (2.1 replaces them) | replaced where they are a whole level; a name with \`+\`, \`#\` or \`/\` gets no right |
| \`setDefaultACLAccess\` by \`mosquitto_ctrl\` | answers and changes nothing | changes it |
| unknown acltype, wrong topic, wrong type of a value in a list | silently ignored | the command is refused |
| unknown group in \`modifyClient\`, unknown client in \`modifyGroup\` | left out; the others are removed | refused, nothing is changed |
| \`clients\` of \`createGroup\` | left out | become members |
| \`setAnonymousGroup\` with an empty name | refused | no group any more |
| \`deleteGroup\` of the anonymous group, \`deleteRole\` of a role in use | may crash | removed everywhere |
| empty name, name with control characters | accepted, cut at a NUL | refused |
| a role twice | \`Internal error\` | \`Client already has this role\` |
| file that cannot be written | answers success | the command is refused and changes nothing |
| \`correlationData\` in a list of commands | kept for a later entry that is not an object | answered with its own command only |
| hashes | PBKDF2-SHA512, 101 rounds | the same form, 10,000 rounds; argon2id of 2.1 is read |
| bounds | none | 1 MiB and 1,000 commands a message, 64 waiting, 50,000 names of a kind |
`;

export function fromMosquitto(): string {
  const choices = MOSQUITTO_CHOICES.map((line) => `- ${line}`).join('\n');
  const legend =
    'An option without a mark is carried, and means the same here. **changed** means something else, and is reported. **left out** has the consequence beside it, and is reported. **not needed** makes no difference to any client. **refused** would leave security weaker.';
  return [
    INTRO,
    '## Differences by choice',
    choices,
    DATABASE.trimEnd(),
    DYNAMIC_SECURITY.trimEnd(),
    '## Every option',
    legend,
    ...SCOPES.map(([title, fits]) => table(title, fits)),
  ]
    .join('\n\n')
    .concat('\n');
}

// ---- NanoMQ

const NANOMQ_INTRO = `# From NanoMQ

[Moving in](../start/moving-in.md#from-nanomq) has the steps. This page says how a nanomq.conf is read.

Keys of features that are not
supported cause a warning with their line number; keys that are not needed share one warning. Empty strings such as \`response_topic = ""\` mean "not given",
\`retain = 2\` keeps the flag. The first HOCON form (0.14: \`mqtt.session\`, \`bridges.mqtt.nodes\`, \`authorization\`) is read as well. The
older \`key=value\` form is recognised: \`tidegate convert nanomq.conf -o tidegate.conf\` converts it line by line.

Tidegate's defaults are [less open](#differences-by-choice), unless you give \`--nanomq-defaults\` to \`start\`, \`check\` or \`convert\`. A warning
lists the restrictions if the file has "nanomq" in its name or a key that only NanoMQ has.

\`start\`, \`check\` and \`doctor\` take the options of \`nanomq start\`: \`--conf\`, \`--url\` (without a \`listeners\` block, only these URLs are
opened), \`--http\`, \`--port\`, \`--msq_len\`, \`--log_level\`, \`--log_file\` and those for TLS. Options for threads have no effect. There is no
\`--daemon\`: use [a service](../start/service.md). With \`--nanomq-defaults\` the \`NANOMQ_*\` variables apply too. They override the file, with a
warning, because NanoMQ lets the file win.

An \`include\` may name files below the folder of the main file only. A block with a name close to one of ours, or one that sounds like
security, stops the start when it is not known; other unknown blocks warn. So that no misspelling lets anybody in, every unknown key in \`auth\`,
a listener, \`http_server\` or \`ssl\` stops the start too.`;

const ALIASES: Readonly<Record<string, string>> = {
  'bridges.mqtt.cache':
    'turns persistence on, and each bridge keeps `disk_cache_size` messages before it drops the oldest',
  'listeners.ssl.peer_cert_as_username':
    '`cn` is read as `use_identity_as_username`, and `dn` as `use_subject_as_username`, also for `listeners.wss`',
  'http_server.users': 'each entry of the list becomes a user with the role `admin`',
  ...Object.fromEntries(
    ['auth_req', 'super_req', 'acl_req'].map((name) => [
      `auth.http_auth.${name}.enable`,
      '`false` leaves this request out',
    ]),
  ),
  rules: '`repub` is read as in NanoMQ, and so are [the databases](tables.md#nanomqs-keys) with `enable = true`',
  'bridges.aws': 'read as bridges.mqtt with `preset = aws-iot`',
};

interface Found {
  readonly verdict: string;
  /** Empty if the reference says it all. */
  readonly text: string;
}

function lookUp(path: string): Found {
  const alias = ALIASES[path];
  if (alias !== undefined) return { verdict: 'carried', text: alias };
  let key: Key<unknown> = ROOT;
  for (const name of path.split('.')) {
    const inside: Inside | null =
      key.inside?.kind === 'named' && key.inside.group ? key.inside.item.inside : key.inside;
    if (inside?.kind === 'fields' && Object.hasOwn(inside.fields, name)) key = inside.fields[name];
    else if (inside?.kind === 'named') key = inside.item;
    else return { verdict: 'left out', text: 'not known here' };
  }
  if (key.doc.ignored !== true) return { verdict: 'carried', text: '' };
  return {
    verdict: key.doc.quiet === true ? 'not needed' : 'left out',
    text: key.doc.text.replace(/; no effect$/, ''),
  };
}

export function fromNanomq(): string {
  const choices = NANOMQ_CHOICES.map((line) => `- ${line}`).join('\n');
  const sections = NANOMQ_KEYS.flatMap(([title, keys]) => {
    const found = keys.map((path) => ({ name: `\`${path.replace('*', '<name>')}\``, ...lookUp(path) }));
    const carried = found.filter(({ text }) => text === '').map(({ name }) => name);
    const rows = found
      .filter(({ text }) => text !== '')
      .map(({ name, verdict, text }) => `| ${name} | ${verdict} | ${text.replaceAll('|', '\\|')} |`);
    return [
      `### ${title}`,
      ...(carried.length > 0 ? [`These keys are carried: ${carried.join(', ')}.`] : []),
      ...(rows.length > 0 ? [['| key | | |', '|---|---|---|', ...rows].join('\n')] : []),
    ];
  });
  const legend =
    '**carried** means the same here, as [the reference](config.md) describes it. **left out** has no effect, and warns with its line. **not needed** is ignored without consequence.';
  return [NANOMQ_INTRO, '## Differences by choice', choices, '## Every key', legend, ...sections]
    .join('\n\n')
    .concat('\n');
}
