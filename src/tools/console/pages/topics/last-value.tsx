// A topic's last message: payload, changed JSON values and a chart of one number. Starts with
// the message cached by the gateway, then follows live ones.
import { useEffect, useRef, useState } from 'preact/hooks';
import type { LastMessageJson } from '../../../admin/api/topics.ts';
import { call, urlOf } from '../../lib/api.ts';
import { bytes, count, date, rounded } from '../../lib/format.ts';
import { type Leaf, leafText, leavesOf } from '../../lib/json-leaves.ts';
import { Stream } from '../../lib/live.ts';
import { t } from '../../lib/words.ts';
import { Chart } from '../../ui/chart.tsx';
import { Empty, Facts, Scroll } from '../../ui/parts.tsx';
import { Payload } from '../../ui/payload.tsx';

/** Maximum messages in the chart. */
const DRAWN = 300;
const DRAW_MS = 200;

interface Seen {
  readonly time: number;
  readonly leaves: readonly Leaf[];
}

type Last = Omit<LastMessageJson, 'newer' | 'cut'> & Partial<LastMessageJson>;

function useTopic(topic: string, held: boolean): { readonly last: Last | null; readonly seen: readonly Seen[] } {
  const [last, setLast] = useState<Last | null>(null);
  const seen = useRef<Seen[]>([]);
  useEffect(() => {
    let newest: Last | null = null;
    const take = (message: Last): void => {
      newest = message;
      seen.current.push({ time: message.time, leaves: leavesOf(message.payload ?? '') ?? [] });
      if (seen.current.length > DRAWN) seen.current.shift();
    };
    const catchUp = async (): Promise<void> => {
      if (!held) return;
      const before = newest;
      // It may have been evicted since: the page then waits for the next message.
      const kept = (await call('GET /values/{topic}', { topic }).catch(() => null))?.data ?? null;
      if (kept !== null && newest === before && kept.time !== seen.current.at(-1)?.time) take(kept);
    };
    const handlers = { message: take, skipped: catchUp };
    const stream = new Stream(urlOf('GET /mqtt/messages', { topic }), handlers, (link) => {
      if (link === 'open') void catchUp();
    }).start();
    const timer = setInterval(() => newest !== null && setLast(newest), DRAW_MS);
    return () => {
      clearInterval(timer);
      stream.stop();
    };
  }, [topic, held]);
  return { last, seen: seen.current };
}

function Values({
  seen,
  chosen,
  onChoose,
}: {
  readonly seen: readonly Seen[];
  readonly chosen: string | null;
  readonly onChoose: (path: string) => void;
}) {
  const now = seen.at(-1)?.leaves ?? [];
  const before = new Map((seen.at(-2)?.leaves ?? now).map((leaf) => [leaf.path, leafText(leaf)]));
  return (
    <Scroll look="values-box" label={t('Values')}>
      <table>
        <tbody>
          {now.map(({ path, value }, i) => (
            <tr key={i} class={before.get(path) === leafText(now[i]) ? '' : 'changed'}>
              <td>
                {typeof value === 'number' ? (
                  <button type="button" class="link" aria-pressed={chosen === path} onClick={() => onChoose(path)}>
                    <code>{path === '' ? t('Payload') : path}</code>
                  </button>
                ) : (
                  <code>{path === '' ? t('Payload') : path}</code>
                )}
              </td>
              <td>{leafText(now[i])}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </Scroll>
  );
}

/** @param held the gateway holds a last message of the topic */
export function LastValue({ topic, held }: { readonly topic: string; readonly held: boolean }) {
  const { last, seen } = useTopic(topic, held);
  const [asked, setAsked] = useState<string | null>(null);
  if (last === null) return <Empty>{t('Waiting for a message on this topic.')}</Empty>;
  const numbers = (seen.at(-1)?.leaves ?? []).filter(({ value }) => typeof value === 'number');
  const chosen = numbers.find(({ path }) => path === asked)?.path ?? numbers[0]?.path ?? null;
  const points = seen.map(({ time, leaves }) => {
    const leaf = leaves.findLast(({ path }) => path === chosen);
    const value = Number.isFinite(leaf?.value) ? Number(leaf?.value) : null;
    return { time: time / 1000, value, text: leaf === undefined || value === null ? null : leafText(leaf) };
  });
  const line = { values: points.map(({ value }) => value ?? undefined), texts: points.map(({ text }) => text) };
  return (
    <>
      <Facts
        rows={[
          [t('Received at'), date(last.time)],
          [t('From'), last.from ?? '–'],
          ['QoS', `${last.qos}${last.retain ? ' RETAIN' : ''}`],
          [t('Size'), bytes(last.bytes)],
        ]}
      />
      {(last.newer ?? 0) > 0 && (
        <p class="note">{t('{n} newer messages arrived too fast to be kept.', { n: count(last.newer ?? 0) })}</p>
      )}
      <Payload topic={topic} time={last.time} base64={last.payload_base64} total={last.bytes} />
      {(seen.at(-1)?.leaves.length ?? 0) > 0 && <Values seen={seen} chosen={chosen} onChoose={setAsked} />}
      {chosen !== null && points.length > 1 && (
        <Chart
          key={chosen}
          label={chosen === '' ? t('Payload') : chosen}
          times={points.map(({ time }) => time)}
          format={rounded}
          lines={[{ label: t('value'), colour: 'one', ...line }]}
          spans
        />
      )}
    </>
  );
}
