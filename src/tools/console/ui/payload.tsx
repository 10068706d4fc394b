// A message payload, in the best-fitting or user-selected format.

import { CONSOLES } from 'feature-consoles';
import { useEffect, useState } from 'preact/hooks';
import { wholeCharacters } from '../../../core/base/text/cut.ts';
import type { Packing } from '../lib/binary.ts';
import { asText, fromBase64, hexDump, prettyJson, VIEW_CHARACTERS } from '../lib/bytes.ts';
import type { Received } from '../lib/feature-console.ts';
import { short, bytes as sizeText } from '../lib/format.ts';
import { t } from '../lib/words.ts';
import { Choice, Scroll } from './parts.tsx';

const PACKINGS = [
  ['cbor', 'CBOR'],
  ['msgpack', 'MessagePack'],
] as const;

type Unpack = (bytes: Uint8Array, packing: Packing) => string | null;
type View = 'text' | 'json' | 'hex' | 'base64' | 'format' | Packing;

/** The MQTT 5 properties of a message, as rows of Facts. */
export function propertyRows(properties: Readonly<Record<string, unknown>>): (readonly [string, string])[] {
  return Object.entries(properties).map(([name, value]) => [name, short(value, 2000)]);
}

/** Shows bytes as text, JSON, hex, base64, CBOR, MessagePack or a feature's format; defaults to the best fit. */
export function Payload({ base64, topic, time, total }: Received & { readonly total?: number }) {
  const raw = fromBase64(base64);
  const isCut = (total ?? 0) > raw.length;
  const text = asText(isCut ? wholeCharacters(raw) : raw);
  const json = text === null ? null : prettyJson(text);
  const [chosen, setChosen] = useState<View | null>(null);
  const best: View = text === null ? 'hex' : json !== null && /^\s*[[{]/.test(text) ? 'json' : 'text';
  const format = CONSOLES.find((one) => one.format?.topics.test(topic))?.format;
  const view = chosen ?? (format && !isCut ? 'format' : best);
  const packing = view === 'cbor' || view === 'msgpack' ? view : null;
  // The decoders are loaded on demand.
  const [unpack, setUnpack] = useState<Unpack | null>(null);
  useEffect(() => {
    if (packing !== null && unpack === null)
      void import('../lib/binary.ts').then((module) => setUnpack(() => module.unpacked));
  }, [packing, unpack]);
  const views: Readonly<Record<Exclude<View, Packing>, () => string>> = {
    text: () => text ?? t('Not valid UTF-8 text.'),
    json: () => json ?? t('Not valid JSON.'),
    hex: () => hexDump(raw),
    base64: () => base64,
    format: () => '',
  };
  const shown =
    packing === null
      ? views[view as Exclude<View, Packing>]()
      : unpack === null
        ? '…'
        : (unpack(raw, packing) ?? t('Not valid {n}.', { n: packing === 'cbor' ? 'CBOR' : 'MessagePack' }));
  return (
    <div class="payload">
      <div class="payload-head">
        <Choice
          label={t('Show payload as')}
          value={view}
          onValue={setChosen}
          options={[
            ...(format ? [['format', format.title] as const] : []),
            ['text', t('Text')],
            ['json', 'JSON'],
            ['hex', 'Hex'],
            ['base64', 'Base64'],
            ...(format ? [] : PACKINGS),
          ]}
        />
        <span class="muted">{sizeText(total ?? raw.length)}</span>
      </div>
      {format && view === 'format' ? (
        <format.view base64={base64} topic={topic} time={time} />
      ) : (
        <Scroll look="payload-box" label={t('Payload')}>
          <pre>{raw.length === 0 ? t('(empty)') : short(shown, VIEW_CHARACTERS)}</pre>
        </Scroll>
      )}
      {isCut && <p class="note">{t('Only the first {n} are shown.', { n: sizeText(raw.length) })}</p>}
    </div>
  );
}
