// Details of one topic: traffic, retained value and subscribers. For a topic filter, only its subscribers.
import { useEffect, useRef, useState } from 'preact/hooks';
import type { RetainedJson } from '../../../admin/api/retained.ts';
import { call, can } from '../../lib/api.ts';
import { bytes, count, date } from '../../lib/format.ts';
import { useLoaded, useReply } from '../../lib/live.ts';
import { SampleSeries } from '../../lib/rates.ts';
import { hrefOf } from '../../lib/route.ts';
import type { TopicNode } from '../../lib/topic-tree.ts';
import { t } from '../../lib/words.ts';
import { BYTE_STEPS, Chart } from '../../ui/chart.tsx';
import { Button, Confirm, Empty, Facts, Failed, Panel } from '../../ui/parts.tsx';
import { Payload } from '../../ui/payload.tsx';
import { Table, type TableColumn } from '../../ui/table.tsx';
import { TopicHistory } from './history.tsx';
import { LastValue } from './last-value.tsx';

/** Subscribers that are shown. */
const SHOWN = 300;
const SUBSCRIBERS_MS = 10_000;
const VALUE_MS = 3000;
/** Ten minutes at one sample every three seconds. */
const SAMPLES = 200;

function perSecond(value: number, format: (value: number) => string): string {
  return `${format(value)}/s`;
}

/** Rates of a topic and its subtree since it was selected. */
function RateCharts({ node, time }: { readonly node: TopicNode; readonly time: number }) {
  const series = useRef(new SampleSeries(SAMPLES));
  const [, drawn] = useState(0);
  useEffect(() => {
    series.current.add({ time, values: { messages: node.messageRate, bytes: node.byteRate } }, []);
    drawn(time);
  }, [time]);
  const times = series.current.times();
  return (
    <>
      <Chart
        label={t('Messages per second')}
        times={times}
        format={count}
        lines={[{ label: t('in'), colour: 'one', values: series.current.gauge('messages') }]}
      />
      <Chart
        label={t('Bytes per second')}
        times={times}
        format={bytes}
        steps={BYTE_STEPS}
        lines={[{ label: t('in'), colour: 'two', values: series.current.gauge('bytes') }]}
      />
    </>
  );
}

function TrafficFacts({ node, time }: { readonly node: TopicNode; readonly time: number }) {
  const { traffic } = node;
  const deep = node.topicsBelow > (traffic === null ? 0 : 1);
  return (
    <>
      {traffic !== null && (
        <Facts
          rows={[
            [t('Messages per second'), perSecond(traffic.messages_rate, count)],
            [t('Bytes per second'), perSecond(traffic.bytes_rate, bytes)],
            [t('Messages in total'), count(traffic.messages)],
            [t('Bytes in total'), bytes(traffic.bytes)],
          ]}
        />
      )}
      {deep && (
        <Facts
          rows={[
            [t('Topics in this branch'), count(node.topicsBelow)],
            [t('Messages per second, in total'), perSecond(node.messageRate, count)],
            [t('Bytes per second, in total'), perSecond(node.byteRate, bytes)],
          ]}
        />
      )}
      <RateCharts key={node.topic} node={node} time={time} />
    </>
  );
}

/** The list says without an error that there is none, but has only short payloads. */
async function retainedOn(topic: string): Promise<readonly RetainedJson[]> {
  const { data } = await call('GET /retained', { filter: topic });
  return data[0]?.cut ? [(await call('GET /retained/{topic}', { topic })).data] : data;
}

function Value({ topic, onCleared }: { readonly topic: string; readonly onCleared: () => void }) {
  const [asking, setAsking] = useState(false);
  const loaded = useLoaded(() => retainedOn(topic), topic, VALUE_MS);
  if (loaded.value === null) return <Failed error={loaded.error} />;
  const [message] = loaded.value;
  if (message === undefined) return <Empty>{t('No retained message.')}</Empty>;
  return (
    <>
      <Facts
        rows={[
          [t('From'), message.from_client_id || '–'],
          ['QoS', message.qos],
          [t('Size'), bytes(message.bytes)],
          [t('Expires'), message.expires_at === null ? t('never') : date(message.expires_at)],
        ]}
      />
      {message.payload_base64 !== undefined ? (
        <Payload topic={topic} base64={message.payload_base64} />
      ) : (
        <Empty>{t('The payload is too large to display.')}</Empty>
      )}
      {can('operator') && !topic.startsWith('$') && (
        <Button kind="danger" onClick={() => setAsking(true)}>
          {t('Clear the retained message')}
        </Button>
      )}
      {asking && (
        <Confirm
          title={t('Clear the retained message?')}
          action={t('Clear')}
          onClose={() => setAsking(false)}
          onYes={async () => {
            await call('DELETE /retained/{topic}', { topic });
            onCleared();
            loaded.reload();
          }}
        >
          <p>
            <code>{topic}</code>
          </p>
        </Confirm>
      )}
    </>
  );
}

/** Subscribers matching a topic, including shared and wildcard ones; for a filter, its exact subscribers. */
function Subscribers({ topic, wild }: { readonly topic: string; readonly wild: boolean }) {
  const loaded = useReply(
    'GET /subscriptions',
    { ...(wild ? { topic } : { matches: topic }), limit: SHOWN },
    SUBSCRIBERS_MS,
  );
  if (loaded.value === null) return <Failed error={loaded.error} />;
  const { data, meta } = loaded.value;
  const columns: TableColumn<(typeof data)[number]>[] = [
    { title: t('Client id'), cell: ({ clientid }) => <a href={hrefOf('clients', clientid)}>{clientid}</a> },
    { title: t('Topic filter'), cell: (s) => <code>{s.topic}</code> },
    { title: 'QoS', cell: ({ qos }) => qos },
  ];
  return (
    <>
      <Table rows={data} columns={columns} keyOf={(s) => `${s.clientid}/${s.topic}`} empty={t('No subscribers.')} />
      {meta.count > data.length && <p class="note">{t('and {n} more', { n: count(meta.count - data.length) })}</p>}
    </>
  );
}

/** In the single-column layout the details are below the tree, so they are scrolled into view. */
const ONE_COLUMN = '(max-width: 900px)';

/**
 * @param time when the traffic of `node` was fetched, 0 if unknown
 * @param recording there is a file of recorded messages
 */
export function TopicDetail({
  topic,
  node,
  time,
  recording,
  onCleared,
}: {
  readonly topic: string;
  readonly node: TopicNode | undefined;
  readonly time: number;
  readonly recording: boolean;
  readonly onCleared: () => void;
}) {
  const place = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (matchMedia(ONE_COLUMN).matches) place.current?.scrollIntoView({ block: 'start' });
  }, [topic]);
  const wild = topic.includes('+') || topic.includes('#') || topic.startsWith('$share/');
  return (
    <div ref={place}>
      <Panel title={<code>{topic}</code>}>
        {!wild && can('operator') && (
          <>
            <h3>{t('Last message')}</h3>
            <LastValue key={topic} topic={topic} held={node === undefined || typeof node.traffic?.value === 'string'} />
          </>
        )}
        {!wild && <h3>{t('Retained message')}</h3>}
        {!wild && <Value key={topic} topic={topic} onCleared={onCleared} />}
        {node !== undefined && node.topicsBelow > 0 && <TrafficFacts node={node} time={time} />}
        {!wild && node?.topicsBelow === 0 && time > 0 && <Empty>{t('No messages published on this topic.')}</Empty>}
        {!wild && recording && can('operator') && <TopicHistory key={topic} topic={topic} />}
        <h3>{t('Subscribers')}</h3>
        <Subscribers key={topic} topic={topic} wild={wild} />
      </Panel>
    </div>
  );
}
