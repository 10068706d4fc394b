// Dry run of a rule on a sample or on a few seconds of live messages. The gateway evaluates it with the production code
// (POST /rules/test); nothing is published.
import { useEffect, useState } from 'preact/hooks';
import type { LiveOutcomeJson, RuleOutcomeJson } from '../../../../admin/api/rules.ts';
import type { Qos } from '../../../../mqtt/packet.ts';
import { call, textOf } from '../../lib/api.ts';
import { asText, encodeText, fromBase64, toBase64 } from '../../lib/bytes.ts';
import { delayed } from '../../lib/delayed.ts';
import { useForm } from '../../lib/form.ts';
import { short } from '../../lib/format.ts';
import { sampleTopic } from '../../lib/topic-filter.ts';
import { t } from '../../lib/words.ts';
import { QosField } from '../../ui/form.tsx';
import { Alert, Badge, Button, TextField } from '../../ui/parts.tsx';
import { ScrollTable } from '../../ui/table.tsx';

const DELAY_MS = 200;
const LIVE = { seconds: 5, count: 20 };

interface Sample {
  readonly topic: string;
  readonly payload: string;
  readonly qos: string;
}

interface Tried {
  readonly outcome: RuleOutcomeJson | null;
  readonly problem: string | null;
}

/** A name, or the document of a rule that is not active. */
type Subject = string | Readonly<Record<string, unknown>>;

function useOutcome(rule: Subject, sample: Sample): Tried {
  const [tried, setTried] = useState<Tried>({ outcome: null, problem: null });
  const key = JSON.stringify([rule, sample]);
  useEffect(() => {
    const body = {
      rule,
      topic: sample.topic,
      payload_base64: toBase64(encodeText(sample.payload)),
      qos: Number(sample.qos) as Qos,
    };
    return delayed(DELAY_MS, (current) => {
      call('POST /rules/test', { body }).then(
        ({ data }) => current() && 'outcome' in data && setTried({ outcome: data, problem: null }),
        (error: unknown) => current() && setTried({ outcome: null, problem: textOf(error) }),
      );
    });
  }, [key]);
  return tried;
}

function shown(base64: string | undefined): string {
  const bytes = fromBase64(base64 ?? '');
  return asText(bytes) ?? t('{n} bytes', { n: bytes.length });
}

function Outcome({ outcome }: { readonly outcome: RuleOutcomeJson }) {
  if (outcome.outcome !== 'passed')
    return (
      <p>
        <Badge
          state={outcome.outcome === 'error' ? 'bad' : 'off'}
          text={outcome.outcome === 'error' ? t('error') : t('filtered')}
        />{' '}
        {outcome.reason}
      </p>
    );
  return (
    <>
      <p>
        <Badge state="good" text={t('sent')} /> <code>{outcome.topic}</code> QoS {outcome.qos}
        {outcome.retain === true && `, ${t('retained')}`}
      </p>
      <pre class="result">{short(shown(outcome.payload_base64), 4000)}</pre>
    </>
  );
}

/** The rule's result for each message in the next few seconds. */
function Live({ rule }: { readonly rule: Subject }) {
  const [state, setState] = useState<{
    busy: boolean;
    seen: readonly LiveOutcomeJson[] | null;
    problem: string | null;
  }>({
    busy: false,
    seen: null,
    problem: null,
  });
  const watch = (): void => {
    setState({ busy: true, seen: null, problem: null });
    call('POST /rules/test', { body: { rule, live: LIVE } }).then(
      ({ data }) => setState({ busy: false, seen: 'outcome' in data ? [] : data, problem: null }),
      (error: unknown) => setState({ busy: false, seen: null, problem: textOf(error) }),
    );
  };
  return (
    <>
      <Button onClick={watch} disabled={state.busy}>
        {state.busy ? t('Listening …') : t('Test with the messages of the next {n} seconds', { n: LIVE.seconds })}
      </Button>
      <Alert>{state.problem}</Alert>
      {state.seen?.length === 0 && <p class="note">{t('No message came.')}</p>}
      {state.seen !== null && state.seen.length > 0 && (
        <ScrollTable label={t('Live messages')} heads={[t('Message'), t('Result')]}>
          {state.seen.map((one, i) => (
            <tr key={i}>
              <td>
                <code>{one.from.topic}</code> {short(shown(one.from.payload_base64))}
              </td>
              <td>
                {one.outcome === 'passed' ? (
                  <>
                    <code>{one.topic}</code> {short(shown(one.payload_base64))}
                  </>
                ) : (
                  <span class={one.outcome === 'error' ? 'warn-text' : 'muted'}>{one.reason}</span>
                )}
              </td>
            </tr>
          ))}
        </ScrollTable>
      )}
    </>
  );
}

/** @param from the rule's filters, one per line */
export function RuleTrial({ rule, from }: { readonly rule: Subject; readonly from: string }) {
  const filter = from.split('\n').find((one) => one !== '' && !one.startsWith('nng:')) ?? '';
  const { values: sample, field } = useForm<Sample>({ topic: sampleTopic(filter), payload: '{"temp":21.5}', qos: '0' });
  const { outcome, problem } = useOutcome(rule, sample);
  return (
    <div class="tester">
      <div class="fields">
        <TextField label={t('Topic of the message')} {...field('topic')} mono />
        <QosField {...field('qos')} />
        <TextField label={t('Payload')} {...field('payload')} rows={2} mono wide />
      </div>
      <div class="outcome" aria-live="polite">
        <Alert>{problem}</Alert>
        {problem === null && outcome !== null && <Outcome outcome={outcome} />}
      </div>
      <Live rule={rule} />
    </div>
  );
}
