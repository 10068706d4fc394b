// Splits an LDAP server's output into messages and validates them for ldapts. Its parser buffers without limit and
// hangs on some truncated entries. Used by connection.ts. Before StartTLS, anyone on the network path can forge these
// bytes. Source: RFC 4511 sections 4.1.1, 4.5.2 and 5.1.
import { BerReader, BerWriter } from 'ldapts';

const INTEGER = 0x02;
const STRING = 0x04;
const ENUMERATED = 0x0a;
const SEQUENCE = 0x30;
const SET = 0x31;
const SEARCH_ENTRY = 0x64;
const SEARCH_REFERENCE = 0x73;
/** BindResponse, SearchResultDone, ExtendedResponse. */
const RESULTS: readonly number[] = [0x61, 0x65, 0x78];
const MALFORMED = 'the answer is not valid LDAP';

interface Element {
  readonly tag: number;
  readonly content: Buffer;
  /** Size including tag and length. */
  readonly bytes: number;
}

/** The element that `buffer` begins with; null while it is incomplete. */
function firstOf(buffer: Buffer): Element | null {
  const reader = new BerReader(buffer);
  const tag = reader.readSequence();
  if (tag === null || reader.remain < reader.length) return null;
  if (reader.length < 0) throw new Error(MALFORMED);
  const bytes = reader.offset + reader.length;
  return { tag, content: buffer.subarray(reader.offset, bytes), bytes };
}

/** The children of an element. Throws unless they fill it exactly and begin with these tags. */
function inside({ content }: Element, ...tags: number[]): Element[] {
  const elements: Element[] = [];
  for (let at = 0; at < content.length; ) {
    const element = firstOf(content.subarray(at));
    if (element === null) throw new Error(MALFORMED);
    elements.push(element);
    at += element.bytes;
  }
  if (tags.some((tag, i) => elements[i]?.tag !== tag)) throw new Error(MALFORMED);
  return elements;
}

function isAttribute(attribute: Element): boolean {
  const parts = inside(attribute, STRING, SET);
  return attribute.tag === SEQUENCE && parts.length === 2 && inside(parts[1]).every(({ tag }) => tag === STRING);
}

/** The parts of an operation that are read. Referrals and other optional parts are left out. */
function partsOf(operation: Element): Element[] {
  if (RESULTS.includes(operation.tag)) return inside(operation, ENUMERATED, STRING, STRING).slice(0, 3);
  const [name, attributes] = inside(operation, STRING, SEQUENCE);
  if (operation.tag !== SEARCH_ENTRY || !inside(attributes).every(isAttribute)) throw new Error(MALFORMED);
  return [name, attributes];
}

/** Rebuilds a message from its validated parts; null for a reference to another server, which is never followed. */
function checked(message: Element): Buffer | null {
  const [id, operation] = inside(message, INTEGER);
  if (operation === undefined) throw new Error(MALFORMED);
  if (operation.tag === SEARCH_REFERENCE) return null;
  const bytes = partsOf(operation).reduce((sum, part) => sum + part.bytes, 0);
  const writer = new BerWriter();
  writer.startSequence();
  writer.writeBuffer(id.content, INTEGER);
  writer.writeBuffer(operation.content.subarray(0, bytes), operation.tag);
  writer.endSequence();
  return writer.buffer;
}

export class Responses {
  private rest: Buffer = Buffer.alloc(0);

  /** Yields the messages this chunk completes. Throws on anything but responses to bind, search and StartTLS. */
  *read(chunk: Buffer): Generator<Buffer> {
    this.rest = Buffer.concat([this.rest, chunk]);
    while (this.rest.length > 0) {
      if (this.rest[0] !== SEQUENCE) throw new Error(MALFORMED);
      const message = firstOf(this.rest);
      if (message === null) return;
      this.rest = this.rest.subarray(message.bytes);
      const whole = checked(message);
      if (whole !== null) yield whole;
    }
  }
}
