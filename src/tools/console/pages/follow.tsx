// Follow page: the path of each live message, from its source through rights, checks and rules to every receiver.
import { useEffect, useRef, useState } from 'preact/hooks';
import type { PathJson, PathStepJson } from '../../admin/api/follow.ts';
import type { InputOf } from '../../admin/client.ts';
import { urlOf } from '../lib/api.ts';
import { fromBase64, hexByte } from '../lib/bytes.ts';
import { bytes, clock, count, short } from '../lib/format.ts';
import { bridges } from '../lib/live.ts';
import { place } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { isTopicFilter } from '../lib/topic-filter.ts';
import { t } from '../lib/words.ts';
import { ActionForm, Alert, Badge, Button, Empty, OnlyNewest, Panel, SelectField, TextField } from '../ui/parts.tsx';
import { KeyLink } from './drops.tsx';

/** Paths that are kept on the page. */
const KEPT = 100;
const DRAW_MS = 200;
const SECONDS = 300;

type Run = 'idle' | 'opening' | 'running' | 'ended' | 'failed';
type Shown = PathJson & { readonly id: number };

function stageText({ stage, party }: PathStepJson): string {
  if (party !== '') return party === 'retained' ? t('Retained messages') : party;
  return {
    rewrite: t('Rewriting'),
    rights: t('Permissions'),
    checks: t('Payload checks'),
    delay: t('Delay'),
    admission: t('Admission'),
    receiver: t('Receivers'),
  }[stage];
}

function ResultBadge({ result }: { readonly result: PathStepJson['result'] }) {
  const [state, text] = {
    passed: ['good', t('passed')],
    sent: ['good', t('sent')],
    taken: ['good', t('taken')],
    queued: ['info', t('queued')],
    nobody: ['warn', t('none')],
    withheld: ['warn', t('withheld')],
    later: ['warn', t('try later')],
    dropped: ['bad', t('dropped')],
    rejected: ['bad', t('rejected')],
  }[result];
  return <Badge state={state} text={text} />;
}

/** Printable ASCII as it is, other bytes as \xNN. */
function frameText(base64: string): string {
  const plain = (byte: number): boolean => byte >= 0x20 && byte < 0x7f && byte !== 0x5c;
  return [...fromBase64(base64)].map((b) => (plain(b) ? String.fromCharCode(b) : `\\x${hexByte(b)}`)).join('');
}

function Path({ path }: { readonly path: PathJson }) {
  const { time, source, topic, qos, retain, payload, steps, omitted } = path;
  return (
    <li class="path">
      <div class="path-head">
        <time>{clock(time, true)}</time>
        <span>{source} →</span>
        <b class="mono">{topic}</b>
        {qos !== undefined && (
          <span class="muted">{`QoS ${qos}${retain ? ` · ${t('retained')}` : ''} · ${bytes(path.bytes ?? 0)}`}</span>
        )}
        {payload && <code>{short(payload, 80)}</code>}
      </div>
      <ol class="plain path-steps">
        {steps.map((step, i) => (
          <li key={i}>
            <span>{stageText(step)}</span>
            <ResultBadge result={step.result} />
            <span class="path-detail">
              {step.result === 'nobody' && <span>{t('No subscription, bridge or rule matches this topic.')}</span>}
              {step.detail !== '' && <span>{step.detail}</span>}
              {step.text !== undefined && <span>{t(step.text)}</span>}
              {step.key && <KeyLink name={step.key} />}
              {step.frame_base64 !== undefined && <code title={t('frame')}>{frameText(step.frame_base64)}</code>}
            </span>
          </li>
        ))}
      </ol>
      {omitted > 0 && <p class="muted">{t('{n} more receivers', { n: count(omitted) })}</p>}
    </li>
  );
}

/** Follows while `asked` is not null. The stream is not reopened: its end is the bound on its cost. */
function usePaths(asked: InputOf<'GET /follow'> | null) {
  const [paths, setPaths] = useState<readonly Shown[]>([]);
  const [run, setRun] = useState<Run>('idle');
  const [skipped, setSkipped] = useState(0);
  const next = useRef(0);
  useEffect(() => {
    setRun(asked === null ? 'idle' : 'opening');
    if (asked === null) return;
    setPaths([]);
    setSkipped(0);
    const source = new EventSource(urlOf('GET /follow', asked));
    const waiting: Shown[] = [];
    const end = (how: Run): void => {
      source.close();
      setRun(how);
    };
    source.onopen = () => setRun('running');
    source.onerror = () => end('failed');
    source.addEventListener('end', () => end('ended'));
    source.addEventListener('path', ({ data }) => waiting.unshift({ ...JSON.parse(data), id: next.current++ }));
    source.addEventListener('skipped', ({ data }) => setSkipped((n) => n + JSON.parse(data).count));
    const timer = setInterval(() => {
      const fresh = waiting.splice(0);
      if (fresh.length > 0) setPaths((before) => [...fresh, ...before].slice(0, KEPT));
    }, DRAW_MS);
    return () => {
      source.close();
      clearInterval(timer);
    };
  }, [asked]);
  return { paths, run, skipped };
}

export function FollowPage() {
  const { rest } = useStore(place);
  const [topic, setTopic] = useState(rest || '#');
  const [client, setClient] = useState('');
  const [bridge, setBridge] = useState('');
  const valid = (filter: string): boolean => filter === '' || (isTopicFilter(filter) && !filter.startsWith('$share/'));
  const ask = () => ({ topic, client, bridge, seconds: SECONDS });
  // A link that names a topic starts at once.
  const [asked, setAsked] = useState(rest !== '' && valid(rest) ? ask : null);
  const { paths, run, skipped } = usePaths(asked);
  const names = [...new Set((useStore(bridges) ?? []).map(({ kind, name }) => `${kind}:${name}`))];
  const active = run === 'opening' || run === 'running';
  return (
    <>
      <ActionForm class="bar" onSend={() => valid(topic) && setAsked(ask())}>
        <TextField
          label={t('Topic filter')}
          value={topic}
          onValue={setTopic}
          problem={valid(topic) ? null : t('Not a valid topic filter.')}
          mono
        />
        <TextField label={t('From or for client')} value={client} onValue={setClient} mono />
        <SelectField
          label={t('From or for bridge')}
          value={bridge}
          onValue={setBridge}
          options={[['', t('any')], ...names.map((name): [string, string] => [name, name])]}
        />
        <Button type="submit" kind="primary" icon="play">
          {t('Follow')}
        </Button>
        <Button icon="pause" disabled={!active} onClick={() => setAsked(null)}>
          {t('Stop')}
        </Button>
      </ActionForm>
      {run === 'failed' && <Alert>{t('The gateway has ended or refused the stream. Try again.')}</Alert>}
      <p class="subtitle" role="status">
        {run === 'running' && t('Following, for five minutes or 1,000 messages.')}
        {run === 'ended' && t('Finished. Press Follow to go on.')}
        {skipped > 0 && ` ${t('{n} messages were too many to show: narrow the filter.', { n: count(skipped) })}`}
      </p>
      <Panel flush>
        {paths.length === 0 && (
          <Empty>
            {active
              ? t('No message yet. If none appears, it does not reach the gateway, or has another topic.')
              : t('Press Follow, then send the message that you are missing.')}
          </Empty>
        )}
        <ol class="plain">
          {paths.map((path) => (
            <Path key={path.id} path={path} />
          ))}
        </ol>
        <OnlyNewest shown={paths.length} most={KEPT} />
      </Panel>
    </>
  );
}
