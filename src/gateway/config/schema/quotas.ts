// The keys of quotas.<name>, with type, default and description. Data for schema.ts; to add a key, add a row here and
// its code name to broker/policy/quota.ts, then run `make docs`.
import { block, named } from './blocks.ts';
import { decimal, flag, int, size, text, word } from './keys.ts';
import { ALWAYS, isSet } from './when.ts';

const none = (what: string) => int({ default: 0, text: `${what} 0 = no limit.`, when: ALWAYS });

const QUOTA = block(
  {
    enable: flag({ default: true, text: 'Whether the quota is active.', when: ALWAYS }),
    per: word(['client', 'user', 'listener', 'address'], {
      text:
        'Scope of the limits: one client id, all clients of one username (anonymous ones count as one), ' +
        'of one listener, of one IP address (IPv6: its /64 network).',
      example: 'client',
      when: ALWAYS,
    }),
    listener: text({
      default: '',
      text: 'Only for clients on this listener, such as "tcp.second". Empty = on every listener.',
      when: ALWAYS,
    }),
    username: text({ default: '', text: 'Only for this user. Empty = for every user.', when: ALWAYS }),
    connects: none('CONNECT packets per second.'),
    publishes: none('PUBLISH packets per second.'),
    bytes: size({ default: '0B', text: 'Bytes of PUBLISH packets per second. 0 = no limit.', when: ALWAYS }),
    burst: decimal({
      default: 1,
      min: 0,
      text: 'Burst allowance for the three rate limits, in seconds of traffic.',
      when: isSet('connects', 'publishes', 'bytes'),
    }),
    subscriptions: none('Subscriptions of their sessions, connected or not; more get 0x97.'),
    sessions: none('Sessions, connected or not; more get 0x97.'),
    retained: none('Retained messages published by them; more are refused as if the store were full.'),
    inflight: none('QoS 1 and 2 messages from them that the gateway has not yet acknowledged.'),
    action: word(['delay', 'drop', 'disconnect'], {
      default: 'delay',
      text:
        'When publishes, bytes or inflight are exceeded: delay = reading from the client pauses until it is ' +
        'within its quota; drop = QoS 0 is dropped, QoS 1 and 2 are delayed; disconnect = 0x96 (inflight: 0x97). ' +
        'connects: delay = CONNACK waits up to 5 seconds; otherwise and beyond, refused with 0x9F.',
      when: isSet('connects', 'publishes', 'bytes', 'inflight'),
    }),
  },
  { unknown: 'error', text: 'One quota.' },
);

export const QUOTAS = named(QUOTA, {
  example: 'devices',
  text: 'Usage limits for clients. A client must stay within every quota that applies to it.',
});
