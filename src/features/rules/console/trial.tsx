// Dry run of a rule on a sample or on a few seconds of live messages. The gateway evaluates it with the production code
// (POST /rules/test); nothing is published.

import type { Qos } from '../../../core/mqtt/packet.ts';
import { call } from '../../../tools/console/lib/api.ts';
import { fromBase64, fromHex, toBase64 } from '../../../tools/console/lib/bytes.ts';
import { useSettled } from '../../../tools/console/lib/delayed.ts';
import { useAction, useForm } from '../../../tools/console/lib/form.ts';
import { count, duration, short } from '../../../tools/console/lib/format.ts';
import { useLoaded } from '../../../tools/console/lib/live.ts';
import { sampleTopic } from '../../../tools/console/lib/topic-filter.ts';
import { answerText, t } from '../../../tools/console/lib/words.ts';
import { QosField, SampleFormat } from '../../../tools/console/ui/form.tsx';
import { Aside, Badge, Button, Failed, TextField } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import type { ItemOutcomeJson, LiveOutcomeJson, RuleOutcomeJson } from '../routes.ts';

const LIVE = { seconds: 5, count: 20 };
const SHOWN_ITEMS = 20;

/** A name, or the document of a rule that is not active. */
type Subject = string | Readonly<Record<string, unknown>>;

function shown({ payload, payload_base64: base64 = '' }: LiveOutcomeJson['from']): string {
  return payload ?? t('{n} bytes', { n: fromBase64(base64).length });
}

function targetOf({ table, topic }: Partial<RuleOutcomeJson>): string | undefined {
  return table === undefined ? topic : `table:${table}`;
}

function Outcome({ outcome }: { readonly outcome: RuleOutcomeJson }) {
  if (outcome.items !== undefined) return <Items items={outcome.items} />;
  if (outcome.outcome !== 'passed')
    return (
      <p>
        <Badge
          state={outcome.outcome === 'error' ? 'bad' : 'off'}
          text={outcome.outcome === 'error' ? t('error') : t('filtered')}
        />{' '}
        {answerText(outcome.reason ?? '')}
      </p>
    );
  return (
    <>
      <p>
        <Badge state="good" text={t('sent')} /> <code>{targetOf(outcome)}</code> QoS {outcome.qos}
        {outcome.retain === true && `, ${t('retained')}`}
        {outcome.after_ms !== undefined && `, ${t('after {n} of silence', { n: duration(outcome.after_ms) })}`}
        {outcome.for_ms !== undefined && `, ${t('once the condition has lasted {n}', { n: duration(outcome.for_ms) })}`}
        {outcome.every_ms !== undefined && `, ${t('at intervals of {n}', { n: duration(outcome.every_ms) })}`}
      </p>
      <pre class="result">{short(shown(outcome), 4000)}</pre>
      {outcome.reason !== undefined && (
        <p class="warn-text">
          {outcome.table === undefined ? '' : 'NULL: '}
          {answerText(outcome.reason)}
        </p>
      )}
    </>
  );
}

function messageCell(message: LiveOutcomeJson['from']) {
  return (
    <>
      <code>{targetOf(message)}</code> {short(shown(message))}
    </>
  );
}

function sourceCell({ from, messages = 1 }: LiveOutcomeJson) {
  return (
    <>
      {messageCell(from)} {messages > 1 && <span class="muted">{t('and {n} more', { n: count(messages - 1) })}</span>}
    </>
  );
}

function resultCell(one: RuleOutcomeJson) {
  const isWarning = one.outcome !== 'filtered';
  return (
    <>
      {one.outcome === 'passed' && messageCell(one)}{' '}
      {one.reason !== undefined && <span class={isWarning ? 'warn-text' : 'muted'}>{answerText(one.reason)}</span>}
    </>
  );
}

function Items({ items }: { readonly items: readonly ItemOutcomeJson[] }) {
  const keys: TableColumn<ItemOutcomeJson> = { title: t('Key'), cell: ({ key }) => <code>{short(key)}</code> };
  const columns: TableColumn<ItemOutcomeJson>[] = [
    // The samples of `every` have none.
    ...(items.some(({ key }) => key !== '') ? [keys] : []),
    { title: t('Result'), cell: resultCell },
  ];
  const more = items.length - SHOWN_ITEMS;
  return (
    <>
      <Table rows={items.slice(0, SHOWN_ITEMS)} columns={columns} />
      {more > 0 && <p class="note">{t('and {n} more', { n: count(more) })}</p>}
    </>
  );
}

interface TrialProps {
  readonly rule: Subject;
  /** For a name: the keys that the rule has now. */
  readonly version?: unknown;
  /** The rule's filters, one per line. */
  readonly from: string;
  /** It sums up several messages, so the sample is a list of them. */
  readonly hasWindow: boolean;
}

/** The rule's result for each message in the next few seconds. */
function Live({ rule, version }: Pick<TrialProps, 'rule' | 'version'>) {
  const { busy, value, error, run } = useAction(
    () => call('POST /rules/test', { body: { rule, live: LIVE } }),
    [rule, version],
  );
  const seen = value === null || 'outcome' in value.data ? null : value.data;
  const columns: TableColumn<LiveOutcomeJson>[] = [
    { title: t('Message'), cell: sourceCell },
    { title: t('Result'), cell: (one) => (one.items === undefined ? resultCell(one) : <Items items={one.items} />) },
  ];
  return (
    <>
      <Button onClick={run} disabled={busy}>
        {busy ? t('Listening …') : t('Test with the messages of the next {n} seconds', { n: LIVE.seconds })}
      </Button>
      <Failed error={error} />
      <Table label={t('Live messages')} rows={seen} columns={columns} empty={t('No message came.')} />
    </>
  );
}

export function RuleTrial({ rule, version, from, hasWindow }: TrialProps) {
  const filter = from.split('\n').find((one) => one !== '' && !one.startsWith('nng:')) ?? '';
  const { values, field } = useForm({
    topic: sampleTopic(filter),
    payload: '{"temp":21.5}',
    qos: '0',
    form: 'text' as 'text' | 'hex',
  });
  const lines = values.payload.split('\n').filter((line) => line.trim() !== '');
  const payloads = hasWindow && lines.length > 0 ? lines : [values.payload];
  const frames = values.form === 'hex' ? payloads.map(fromHex) : null;
  const isValid = frames?.includes(null) !== true;
  const sample = frames ? { payloads_base64: frames.map((one) => (one ? toBase64(one) : '')) } : { payloads };
  const body = useSettled({ rule, topic: values.topic, ...sample, qos: Number(values.qos) as Qos });
  const load = async () => (await call('POST /rules/test', { body })).data;
  const { value, error } = useLoaded(load, JSON.stringify([body, version]));
  return (
    <Aside look="tester">
      <div class="fields">
        <TextField label={t('Topic of the message')} {...field('topic')} mono />
        <QosField {...field('qos')} />
        <TextField
          label={t('Payload')}
          {...field('payload')}
          hint={hasWindow ? t('one message on each line') : undefined}
          problem={isValid ? null : t('Not valid hex.')}
          rows={hasWindow ? 4 : 2}
          mono
          wide
        />
      </div>
      <div class="line">
        <SampleFormat {...field('form')} />
      </div>
      <div class="outcome" aria-live="polite">
        <Failed error={error} />
        {isValid && error === null && value !== null && 'outcome' in value && <Outcome outcome={value} />}
      </div>
      <Live rule={rule} version={version} />
    </Aside>
  );
}
