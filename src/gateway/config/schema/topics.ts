// The keys of topics and validation.<name>, with type, default and description. Data for schema.ts; to add a key, add a
// row here and its code name to broker/policy/topics.ts or broker/policy/payload.ts, then run `make docs`. Schemas are
// compiled by gateway/policies.ts.
import { MOST_VALUES } from '../../../core/base/text/json.ts';
import { checkTopicFilter, checkTopicName } from '../values.ts';
import { block, list, named } from './blocks.ts';
import { digit, flag, int, seconds, size, text, word } from './keys.ts';
import { OWN_LANGUAGE } from './notation.ts';
import { ALWAYS, is, isSet } from './when.ts';

/** Node.js timers are limited to 31 bits of milliseconds. */
const MOST_DELAY_SECONDS = 24 * 24 * 3600;

function checkFrom(filter: string): string | null {
  if (/^\$(?:share|exclusive|delayed)(?:\/|$)/.test(filter)) return 'the filter without its prefix expected';
  return checkTopicFilter(filter);
}

/** Substituted values may contain wildcards when a filter is rewritten; the template itself may not. */
function checkTo(topic: string): string | null {
  return checkTopicName(topic.replace(/\{(?:topic|[1-9][0-9]{0,2})\}|%[cu]/g, 'x'));
}

function checkOwn(filter: string): string | null {
  return checkTopicFilter(filter.replace(/%[cu]/g, 'x'));
}

const LISTENER = text({
  default: '',
  text: 'Only for clients on this listener, such as "tcp.second". Empty = on every listener.',
  when: ALWAYS,
});

const REWRITE = block(
  {
    action: word(['publish', 'subscribe', 'all'], {
      default: 'all',
      text: 'publish = topics of messages and wills; subscribe = filters of SUBSCRIBE and UNSUBSCRIBE.',
      when: ALWAYS,
    }),
    from: text({ text: 'Filter for the topics to rewrite.', example: 'old/+/#', check: checkFrom, when: ALWAYS }),
    to: text({
      text:
        'New topic: {1} {2} ... ' +
        '= the levels matched by the wildcards of from, {topic} = the whole topic, %c = client id, %u = username.',
      example: 'new/{1}/{2}',
      check: checkTo,
      notation: { fills: ['{1}', '{topic}', '%c'], filter: 'from' },
      when: ALWAYS,
    }),
    listener: LISTENER,
    username: text({ default: '', text: 'Only for this user. Empty = for every user.', when: ALWAYS }),
  },
  { unknown: 'error', text: 'One rule.' },
);

const AUTO_SUBSCRIPTION = block(
  {
    topic: text({
      text:
        'Topic filter; %c = client id, %u = username. ' +
        'Skipped for a client whose name is empty or contains / + or #.',
      example: 'commands/%c/#',
      check: checkOwn,
      notation: { fills: ['%c'] },
      when: ALWAYS,
    }),
    qos: digit([0, 1, 2], { default: 0, text: 'Highest QoS.', when: ALWAYS }),
    no_local: flag({ default: false, text: 'Leave out messages that the client has published itself.', when: ALWAYS }),
    retain_as_published: flag({ default: false, text: 'Keep the RETAIN flag of messages.', when: ALWAYS }),
    retain_handling: digit([0, 1, 2], {
      default: 0,
      text: '0 = retained messages at each connection, 1 = with a new subscription, 2 = never.',
      when: ALWAYS,
    }),
    listener: LISTENER,
  },
  { unknown: 'error', text: 'One subscription.' },
);

export const TOPICS = block(
  {
    rewrite: list(REWRITE, {
      text:
        'Rules that rewrite topics, in order: the first whose filter matches applies. ' +
        'Rights are checked against the new topic.',
    }),
    auto_subscribe: list(AUTO_SUBSCRIPTION, {
      text: 'Subscriptions that clients get when they connect, as far as their rights allow.',
    }),
    exclusive_subscriptions: flag({
      default: false,
      text: '$exclusive/<filter> is granted to one client at a time; others get 0x97.',
      when: ALWAYS,
    }),
    unpack: list(text({ text: 'Topic filter.', check: checkTopicFilter }), {
      single: true,
      text: 'Topics on which bridges send batches. The messages of a batch are published in its place.',
      example: ['batches/+'],
      when: ALWAYS,
    }),
    unpack_max_size: size({
      default: '16MB',
      min: 1024,
      max: 268_435_460,
      text: 'Largest size of a batch after decompression.',
      when: isSet('unpack'),
    }),
    delayed: block(
      {
        enable: flag({
          default: false,
          text: 'Publish messages on $delayed/<seconds>/<topic> that many seconds later on <topic>.',
          when: ALWAYS,
        }),
        max_delay: seconds({ default: 86_400, min: 1, max: MOST_DELAY_SECONDS, text: 'Longest delay.', when: ALWAYS }),
        max_messages: int({
          default: 10_000,
          min: 1,
          max: 1_000_000,
          text: 'Maximum number of pending delayed messages.',
          when: ALWAYS,
        }),
        max_bytes: size({ default: '64MB', min: 1024, text: 'Bytes of all delayed messages.', when: ALWAYS }),
        max_share: int({
          default: 50,
          min: 1,
          max: 100,
          text: 'Percentage of max_messages and max_bytes that one user may take; anonymous clients count by address.',
          when: ALWAYS,
        }),
      },
      { unknown: 'error', text: 'Delayed messages.', when: is('enable', true) },
    ),
  },
  { unknown: 'error', text: 'Topics of clients: rewriting, automatic subscriptions, delayed messages.' },
);

const RULE = block(
  {
    enable: flag({ default: true, text: 'Whether the rule is active.', when: ALWAYS }),
    topics: list(text({ text: 'Topic filter.', check: checkTopicFilter }), {
      single: true,
      min: 1,
      text: 'Topics whose messages are checked, from every publisher: clients, wills, bridges, rules, REST.',
      example: ['sensors/#'],
      when: ALWAYS,
    }),
    content: word(['any', 'utf8', 'json'], {
      default: 'any',
      text: 'What a payload must be. json = one JSON value in UTF-8.',
      when: ALWAYS,
    }),
    schema: text({
      default: null,
      text: 'JSON Schema that the value must satisfy, with content = json.',
      example: '{"type": "object", "required": ["temperature"]}',
      notation: OWN_LANGUAGE,
      when: ALWAYS,
    }),
    schema_file: text({
      file: 'read',
      default: null,
      text: 'File with the JSON Schema; read again at a reload.',
      example: '/etc/tidegate/sensor.schema.json',
      when: ALWAYS,
    }),
    max_values: int({
      default: MOST_VALUES,
      min: 1,
      text: 'Most values in a payload that passes, with content = json. Limits the time for one message.',
      when: is('content', 'json'),
    }),
    max_size: size({
      default: '1MB',
      text: 'Largest payload that passes. 0 = no limit, only with content = any or utf8.',
      when: ALWAYS,
    }),
    action: word(['refuse', 'drop', 'tag'], {
      default: 'refuse',
      text:
        'What happens to a message that fails. refuse = no effect, MQTT 5 publishers get 0x99; ' +
        'drop = no effect, acknowledged; tag = delivered with a User Property.',
      when: ALWAYS,
    }),
    tag: text({
      default: 'invalid',
      text: 'Name of the User Property of action = tag; its value is the name of the rule.',
      when: is('action', 'tag'),
    }),
  },
  { unknown: 'error', text: 'One rule.' },
);

export const VALIDATION = named(RULE, {
  example: 'sensors',
  text: 'Rules that check payloads. A message must pass every rule that matches its topic.',
});
