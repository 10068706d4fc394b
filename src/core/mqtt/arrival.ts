// Converts an Arrival (how a client connected) to and from JSON. The text appears in session and publisher rows and in
// `tidegate store` lines. Unreadable input becomes null (unknown), which auth/ denies.
import { isRecord } from '../base/text/json.ts';
import type { Arrival, Via } from './message.ts';

const VIAS: readonly Via[] = ['anonymous', 'unchecked', 'users', 'token', 'ldap', 'http', 'certificate', 'hook'];

/** The format written by packArrival(), with claims as an object. */
export interface ArrivalFields {
  readonly listener: string;
  readonly address: string;
  readonly realm: string;
  readonly via: Via | null;
  readonly claims: Readonly<Record<string, unknown>> | null;
}

export function arrivalFields(arrival: Arrival): ArrivalFields {
  const { listener, remoteAddress, realm, via, claims } = arrival;
  return {
    listener,
    address: remoteAddress,
    realm: realm ?? '',
    via: via ?? null,
    claims: claims === null ? null : Object.fromEntries(claims),
  };
}

/** Builds an Arrival from these fields; null if they are invalid. */
export function arrivalOf(fields: unknown): Arrival | null {
  if (!isRecord(fields)) return null;
  const { listener, address, realm, via, claims } = fields;
  if (typeof listener !== 'string' || typeof address !== 'string' || typeof realm !== 'string') return null;
  if (claims !== null && !isRecord(claims)) return null;
  const known = VIAS.find((one) => one === via);
  if (known === undefined && via !== null) return null;
  const map = claims === null ? null : new Map(Object.entries(claims));
  return { listener, remoteAddress: address, realm, ...(known !== undefined && { via: known }), claims: map };
}

export function packArrival(arrival: Arrival): string {
  return JSON.stringify(arrivalFields(arrival));
}

export function unpackArrival(text: string): Arrival | null {
  try {
    return arrivalOf(JSON.parse(text));
  } catch {
    return null;
  }
}
