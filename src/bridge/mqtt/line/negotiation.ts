// Finds the form of CONNECT that a server takes: MQTT 5 if `proto_ver` is absent, then the older version with the
// bridge bit (0x80 of the protocol level), then without it. Pure. Source: docs/concepts/mqtt-bridges.md.
//
// A server that lacks a form may say so, but it may also just close the connection, as does a load balancer without a
// backend. So a login that succeeds with 3.1.1 after such closes is only a *trial*: the bridge ends it, and asks for
// MQTT 5 once more. Each later reconnect also begins with MQTT 5.
import type { Version } from '../../../mqtt/packet.ts';
import * as codes from '../../../mqtt/reason.ts';
import type { MqttBridgeOptions } from '../options.ts';
import type { ConnectForm } from './connect.ts';
import type { ConnectionEnd } from './connection.ts';
import { dialectOf } from './presets.ts';

/** The forms that the options allow, best first. */
export function connectForms(options: Pick<MqttBridgeOptions, 'protoVer' | 'noLocalV4' | 'preset'>): ConnectForm[] {
  const { protoVer, noLocalV4 } = options;
  const five: ConnectForm = { version: 5, bridgeBit: false };
  if (protoVer === 5) return [five];
  const bits = noLocalV4 && dialectOf(options).bridgeBit ? [true, false] : [false];
  const older = bits.map((bridgeBit) => ({ version: protoVer ?? 4, bridgeBit }));
  return protoVer === null ? [five, ...older] : older;
}

/** The refusals of MQTT 5 that an older version would get too. */
const FINAL_REFUSALS: ReadonlySet<number> = new Set([
  codes.BAD_USER_NAME_OR_PASSWORD,
  codes.NOT_AUTHORIZED,
  codes.SERVER_UNAVAILABLE,
  codes.SERVER_BUSY,
  codes.BANNED,
  codes.QUOTA_EXCEEDED,
  codes.CONNECTION_RATE_EXCEEDED,
]);

/** Whether a CONNECT of MQTT 5 that was refused with this code may succeed with 3.1.1. 0 = there was no CONNACK. */
export function mayBeVersion(reasonCode: number): boolean {
  return !FINAL_REFUSALS.has(reasonCode);
}

/**
 * Every how many attempts that end without CONNACK one goes without the bridge bit. The bit is given up for good only
 * when that has succeeded twice.
 */
const PLAIN_EVERY = { untested: 3, accepted: 8, suspected: 2, refused: 1 } as const;

/** Whether one server takes the bridge bit. */
class BridgeBit {
  private state: keyof typeof PLAIN_EVERY;
  private closes = 0;

  constructor(wanted: boolean) {
    this.state = wanted ? 'untested' : 'refused';
  }

  get set(): boolean {
    return (this.closes + 1) % PLAIN_EVERY[this.state] !== 0;
  }

  opened(): void {
    if (this.set) this.state = 'accepted';
    else this.state = this.state === 'suspected' || this.state === 'refused' ? 'refused' : 'suspected';
    this.closes = 0;
  }

  failed(kind: ConnectionEnd['kind']): void {
    if (kind === 'version') this.state = 'refused';
    else if (kind === 'closed') this.closes++;
  }
}

/** While attempts fail, this many ask for MQTT 5, the next OLDER_ATTEMPTS for 3.1.1, and so on in turn. */
const FIVE_ATTEMPTS = { untested: 2, accepted: 16, doubted: 1, refused: 0 } as const;
/** Enough to get past an untested bridge bit. */
const OLDER_ATTEMPTS = PLAIN_EVERY.untested;

/** What is known of one server. */
export class Negotiation {
  private readonly first: Version;
  private readonly negotiates: boolean;
  private readonly bit: BridgeBit;
  private five: keyof typeof FIVE_ATTEMPTS = 'untested';
  private failures = 0;
  /** The bridge has left MQTT 5 by choice, and has not connected since. */
  private hasLeftFive = false;

  constructor(options: MqttBridgeOptions) {
    const forms = connectForms(options);
    this.first = forms[0].version;
    this.negotiates = options.protoVer === null;
    this.bit = new BridgeBit(forms.some(({ bridgeBit }) => bridgeBit));
  }

  /** That of the current attempt. */
  get form(): ConnectForm {
    const attempts = FIVE_ATTEMPTS[this.five];
    const version = this.negotiates && this.failures % (attempts + OLDER_ATTEMPTS) >= attempts ? 4 : this.first;
    return { version, bridgeBit: version < 5 && this.bit.set };
  }

  /** The server has accepted the current attempt. Returns false if that was a trial. */
  opened(): boolean {
    const isFive = this.form.version === 5;
    const isTrial = this.negotiates && !isFive && (this.five === 'untested' || this.five === 'accepted');
    if (!isFive) this.bit.opened();
    this.five = isFive ? 'accepted' : 'doubted';
    this.failures = 0;
    this.hasLeftFive = false;
    return !isTrial;
  }

  /** The next connection is to use 3.1.1, if the server takes that. */
  leaveFive(): void {
    this.five = 'doubted';
    this.failures = FIVE_ATTEMPTS.doubted;
    this.hasLeftFive = true;
  }

  /** The current attempt has ended without a session. Returns whether the next one has a lower form. */
  failed({ kind, reasonCode }: Pick<ConnectionEnd, 'kind' | 'reasonCode'>): boolean {
    const { version, bridgeBit } = this.form;
    if (version < 5) this.bit.failed(kind);
    else if (kind === 'version') this.five = 'refused';
    if (version < 5 ? kind !== 'refused' || this.hasLeftFive : mayBeVersion(reasonCode)) this.failures++;
    // The server is there, so it can be asked for MQTT 5 without a trial.
    if (bridgeBit && kind === 'version' && this.five !== 'doubted') this.failures = 0;
    const next = this.form;
    return next.version < version || (bridgeBit && !this.bit.set);
  }
}
