// Loop prevention: a User Property lists the bridges a message has crossed. A bridge that finds its own mark breaks the
// loop. Made by forwarding.ts; serves rules.ts for outgoing messages and fetch.ts for incoming ones. 5.0 only, since
// other versions have no properties. Format: tidegate-via = comma-separated marks in the order crossed.
import { randomBytes } from 'node:crypto';
import type { Properties } from '../../mqtt/property.ts';

const VIA = 'tidegate-via';
/** Hop limit; catches loops through bridges whose marks changed in a restart. */
const MOST_HOPS = 16;
const MARK_BYTES = 6;
/** Length of a mark in base64url. */
const MARK_CHARACTERS = 8;

export class BridgeTrail {
  /** Unguessable, and unique per bridge and process. */
  readonly mark = randomBytes(MARK_BYTES).toString('base64url');
  /** Used for messages that have no properties. */
  private readonly alone: Properties = { userProperties: [[VIA, this.mark]] };

  /** Whether a message has crossed this bridge before, or too many. */
  crossed(properties: Properties | null): boolean {
    const path = pathOf(properties);
    if (path === null) return false;
    if (path.length >= MOST_HOPS * (MARK_CHARACTERS + 1) - 1) return true;
    return `,${path},`.includes(`,${this.mark},`);
  }

  /** The properties with this bridge added. */
  marked(properties: Properties | null): Properties {
    if (properties === null) return this.alone;
    const path = pathOf(properties);
    const others = (properties.userProperties ?? []).filter(([name]) => name !== VIA);
    const value = path === null ? this.mark : `${path},${this.mark}`;
    return { ...properties, userProperties: [...others, [VIA, value]] };
  }
}

function pathOf(properties: Properties | null): string | null {
  const pairs = properties?.userProperties;
  if (pairs === undefined) return null;
  for (const [name, value] of pairs) if (name === VIA) return value;
  return null;
}
