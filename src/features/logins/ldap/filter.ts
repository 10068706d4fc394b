// Parses an LDAP filter whose values are bytes: `\c3\a4` is one character in UTF-8, and an objectGUID is not text.
// ldapts parses the syntax, but reads each escape as a character and knows no attribute options or OIDs. Used by
// lookup.ts. Sources: RFC 4515 section 3, RFC 4512 section 2.5.
import { AndFilter, Ber, type BerWriter, Filter, FilterParser, NotFilter, OrFilter } from 'ldapts';

/** An attribute description at the start of an item. A value cannot contain an unescaped parenthesis. */
const ATTRIBUTE = /(?<=^|\()[\w.;-]+(?=[=~<>:])/g;

/** Sends each character of a filter's strings as one byte. */
class ByteFilter extends Filter {
  readonly type: Filter['type'];
  private readonly inner: Filter;

  constructor(inner: Filter) {
    super();
    this.type = inner.type;
    this.inner = inner;
  }

  override write(writer: BerWriter): void {
    const writeString = (text: string, tag: number = Ber.OctetString): void =>
      writer.writeBuffer(Buffer.from(text, 'latin1'), tag);
    Object.assign(writer, { writeString });
    try {
      this.inner.write(writer);
    } finally {
      Reflect.deleteProperty(writer, 'writeString');
    }
  }

  override toString(): string {
    return this.inner.toString();
  }
}

/** Puts the attribute descriptions back in place of their indexes. */
function restoreAttributes(filter: Filter, attributes: readonly string[]): void {
  if (filter instanceof NotFilter) restoreAttributes(filter.filter, attributes);
  else if (filter instanceof AndFilter || filter instanceof OrFilter)
    for (const child of filter.filters) restoreAttributes(child, attributes);
  else
    for (const key of ['attribute', 'matchType']) {
      const index: unknown = Reflect.get(filter, key);
      if (typeof index === 'string' && index !== '') Reflect.set(filter, key, attributes[Number(index)]);
    }
}

/** Throws if the text is not a filter. */
export function parseFilter(text: string): Filter {
  const attributes: string[] = [];
  const bytes = Buffer.from(text).toString('latin1');
  let filter: Filter;
  try {
    filter = FilterParser.parseString(bytes.replace(ATTRIBUTE, (name) => String(attributes.push(name) - 1)));
  } catch (error) {
    // For an error that quotes the text as it was written.
    FilterParser.parseString(text);
    throw error;
  }
  restoreAttributes(filter, attributes);
  return new ByteFilter(filter);
}
