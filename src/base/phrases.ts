// The sentences about a user's input that the console translates, by id. Their English stands here alone, so rewording
// one cannot lose its translation, and a new one without a translation fails the type check. Runs in browsers too.
// Gaps: {what} and {kind} take another phrase; {from}, {to} and {n} a figure; all others any text.

export const PHRASES = {
  // What a value must be
  expected: '{what} expected',
  expectedNotKind: '{what} expected, not {kind}',
  expectedNotValue: '{what} expected, not {value}',
  mustBe: '{name} must be {what}',
  flag: 'true or false',
  number: 'a number',
  wholeNumber: 'a whole number',
  size: 'a size such as 512B, 16KB, 8MB',
  duration: 'a duration such as 500ms, 5s, 10m',
  text: 'a text',
  quotedText: 'a text in quotes',
  scalar: 'a single value',
  list: 'a list',
  block: 'a block',
  range: '{from} to {to}',
  atLeast: 'at least {n}',
  numberInRange: 'a number from {from} to {to}',
  lengthInRange: '{from} to {to} characters long',
  either: '{first} | {others}',
  oneOf: 'one of {choices}',
  filledIn: 'filled in',
  realSecret: 'the real secret, not ***',
  safeName: 'letters, digits, _ . or -, at most 64',
  // Other problems of values
  missing: 'is missing',
  emptyList: 'at least one is required',
  unknownKey: 'unknown key',
  misspelledKey: 'unknown key; did you mean {name}?',
  unknownKeyNamed: 'unknown key {name}',
  nul: 'NUL characters are not allowed here',
  notFilter: 'not a topic filter',
  isNotFilter: '{value} is not a topic filter',
  isNotTopic: '{value} is not a topic name',
  hashNotLast: '"#" may only be the last level of a topic filter',
  wildcardInLevel: '"#" and "+" must be the only character of their level',
  wildcardInTopic: 'a topic to publish to cannot contain "#" or "+"',
  emptyTopic: 'a topic cannot be empty',
  spUrl: 'a URL expected',
  brokerUrl: 'mqtt-tcp://host:port or tls+mqtt-tcp://host:port expected',
  hostPort: 'host:port expected, as in "127.0.0.1:1883" or "[::1]:1883"',
  portRange: 'the port must be {from} to {to}',
  pathOrPem: 'a path, or a PEM text expected',
  halfPsk: 'psk and psk_identity must be set together',
  // Refused calls, and states
  roleNeeded: '{role} is needed',
  tooManyRequests: 'too many requests at once',
  tooManyLogins: 'too many logins at once',
  tooManyTests: 'too many tests at once',
  tooManyReplays: 'too many replays are running',
  queueMoving: 'its messages are being moved already',
  queueClaimed: 'its receiver still exists; purge it instead',
  queueUnclaimed: 'it holds messages, but its receiver is not configured',
  queueFull: 'it is full: see {key}',
  noCertificate: 'contains no certificate',
  holdsNo: 'holds no {what}',
  certificate: 'certificate',
  privateKey: 'private key',
  revocationList: 'certificate revocation list',
  cannotConnect: 'cannot connect',
  timedOut: 'no answer in time',
  closed: 'the connection was closed',
  closedWith: 'the connection was closed ({code})',
  // Steps of a connection test
  badServer: 'not a valid server address',
  connected: 'connected',
  trusted: 'trusted',
  unverified: 'not verified: verify_peer is off',
  unknownAuthority: 'signed by an authority that is not trusted: provide its certificate',
  expired: 'the certificate expired on {date}',
  notYetValid: 'the certificate is valid from {date}: is the clock right?',
  otherName: 'the certificate is not for {name}',
  distrusted: 'the certificate is not accepted: {code}',
  accepted: 'accepted',
  unheard: 'accepted, nobody subscribes',
  unauthorised: 'not authorised',
  granted: 'granted with QoS {n}',
  blindAck: 'acknowledged, but before MQTT 5 a broker acknowledges what it refuses as well',
  noBridgeBit: 'the broker does not take the bridge bit: the bridge connects without it and filters echoes itself',
  closesOnFilter: 'the broker closes the connection on this subscription',
  noGreeting: 'the peer does not say which protocol it speaks: it may not be an SP peer, or may be full',
  notSp: 'no SP peer answers here',
  compatible: 'the peer is compatible',
  incompatible: 'a peer for {own} must be {wanted}',
  listening: 'the bridge listens here, {n} peers are connected',
  addressFree: 'the address is free',
  untested: 'not tested',
  untestedLate: 'not tested: no time left',
  untestedShared: 'not tested: a shared subscription would take messages from its other members',
  untestedPublish: 'not tested: a test message must be sent for it',
  untestedInproc: 'not tested: inside this process',
  untestedAbstract: 'not tested: an abstract name',
  untestedWebSocket: 'not tested: over WebSocket a peer would take the test for a new peer',
} as const;

export type PhraseId = keyof typeof PHRASES;

type Gaps<Text> = Text extends `${string}{${infer Name}}${infer Rest}` ? Name | Gaps<Rest> : never;

export const GAP = /\{(\w+)\}/g;

/** A phrase that has gaps, filled in. */
export function phrase<Id extends PhraseId>(
  id: Id,
  values: Readonly<Record<Gaps<(typeof PHRASES)[Id]>, string | number>>,
): string {
  return PHRASES[id].replace(GAP, (_, name: keyof typeof values) => String(values[name]));
}
