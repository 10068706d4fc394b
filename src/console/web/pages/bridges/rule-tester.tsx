// Dry run of a bridge rule on one message or frame, shown byte by byte. The gateway evaluates it (POST /nng/test);
// nothing is sent.
import { useEffect, useState } from 'preact/hooks';
import type { ApiProblem } from '../../../../admin/admin.ts';
import type { NngOutcomeJson } from '../../../../admin/api/nng-bridges.ts';
import { ApiError, type InputOf } from '../../../../admin/client.ts';
import { call, textOf } from '../../lib/api.ts';
import { asText, encodeText, fromBase64, fromHex, toBase64 } from '../../lib/bytes.ts';
import { delayed } from '../../lib/delayed.ts';
import { useForm } from '../../lib/form.ts';
import { cut, cutPayload, DEFAULT_DELIMITER } from '../../lib/frame.ts';
import { sampleTopic } from '../../lib/topic-filter.ts';
import type { Rule } from '../../lib/types.ts';
import { t } from '../../lib/words.ts';
import { FrameBytes } from '../../ui/frame-bytes.tsx';
import { Alert, Badge, Check, Choice, TextField } from '../../ui/parts.tsx';

/** A rule's direction: pub turns messages into frames, sub frames into messages. */
export type Direction = 'pub' | 'sub';

interface Tried {
  readonly outcome: NngOutcomeJson | null;
  readonly problem: ApiProblem | null;
}

interface Trial {
  readonly topic: string;
  readonly input: string;
  readonly retain: boolean;
  readonly form: 'text' | 'hex';
}

function inputBytes(trial: Trial): Uint8Array | null {
  return trial.form === 'hex' ? fromHex(trial.input) : encodeText(trial.input);
}

function bodyOf(type: Direction, rule: Rule, trial: Trial, bytes: Uint8Array): InputOf<'POST /nng/test'>['body'] {
  const document = { type, rule };
  if (type === 'sub') return { ...document, frame_base64: toBase64(bytes) };
  return { ...document, topic: trial.topic, payload_base64: toBase64(bytes), retain: trial.retain };
}

const DELAY_MS = 200;

/** The outcome for the current form values, debounced. */
function useOutcome(type: Direction, rule: Rule, trial: Trial): Tried {
  const [tried, setTried] = useState<Tried>({ outcome: null, problem: null });
  const key = JSON.stringify([type, rule, trial]);
  useEffect(() => {
    const bytes = inputBytes(trial);
    if (bytes === null) {
      setTried({ outcome: null, problem: { pointer: '/input', message: t('Not valid hex.') } });
      return;
    }
    return delayed(DELAY_MS, (current) => {
      call('POST /nng/test', { body: bodyOf(type, rule, trial, bytes) }).then(
        ({ data }) => current() && setTried({ outcome: data, problem: null }),
        (error: unknown) => {
          const pointer = error instanceof ApiError ? error.pointer : '';
          if (current()) setTried({ outcome: null, problem: { pointer, message: textOf(error) } });
        },
      );
    });
  }, [key]);
  return tried;
}

/** The effective delimiter. */
function inForce(rule: Rule): string {
  return rule.nng_delimiter || DEFAULT_DELIMITER;
}

function PubResult({ outcome, trial, rule }: { outcome: NngOutcomeJson; trial: Trial; rule: Rule }) {
  const frame = fromBase64(outcome.frame_base64 ?? '');
  const input = inputBytes(trial) ?? new Uint8Array(0);
  const segments = rule.frame === 'payload' ? cutPayload(frame) : cut(frame, input, encodeText(inForce(rule)));
  return (
    <>
      <p>
        <Badge state="good" text={t('matches')} />{' '}
        {t('NNG subscribers receive this frame ({n} bytes):', { n: frame.length })}
      </p>
      <FrameBytes frame={frame} segments={segments} />
    </>
  );
}

function SubResult({ outcome, trial, rule }: { outcome: NngOutcomeJson; trial: Trial; rule: Rule }) {
  const frame = inputBytes(trial) ?? new Uint8Array(0);
  const payload = fromBase64(outcome.payload_base64 ?? '');
  const segments = rule.frame === 'payload' ? cutPayload(frame) : cut(frame, payload, encodeText(inForce(rule)));
  return (
    <>
      <p>
        <Badge state="good" text={t('matches')} /> {t('The frame is split as follows:')}
      </p>
      <FrameBytes frame={frame} segments={segments} />
      <p>{t('and published as')}</p>
      <dl class="facts">
        <div>
          <dt>{t('Topic')}</dt>
          <dd>
            <code>{outcome.topic}</code>
          </dd>
        </div>
        <div>
          <dt>{t('Payload')}</dt>
          <dd>
            <code>{asText(payload) ?? t('{n} bytes', { n: payload.length })}</code>
          </dd>
        </div>
        <div>
          <dt>QoS</dt>
          <dd>
            {outcome.qos}
            {outcome.retain === true && `, ${t('retained')}`}
          </dd>
        </div>
        {outcome.traceparent !== undefined && (
          <div>
            <dt>traceparent</dt>
            <dd>
              <code>{outcome.traceparent}</code>
            </dd>
          </div>
        )}
      </dl>
    </>
  );
}

function Result({ tried, type, rule, trial }: { tried: Tried; type: Direction; rule: Rule; trial: Trial }) {
  const { outcome, problem } = tried;
  if (problem !== null && problem.pointer !== '/input') {
    return <Alert>{problem.message.replace(/^.*(?:forwards|subscription)\[0\]\.?/, '')}</Alert>;
  }
  if (outcome === null) return <p class="muted">…</p>;
  if (!outcome.matched) {
    return (
      <p>
        <Badge state="off" text={t('no match')} /> {outcome.reason}
      </p>
    );
  }
  return type === 'pub' ? (
    <PubResult outcome={outcome} trial={trial} rule={rule} />
  ) : (
    <SubResult outcome={outcome} trial={trial} rule={rule} />
  );
}

/** An initial sample frame that matches the rule. */
function sampleFrame(rule: Rule): string {
  return rule.frame === 'payload' ? '{"temp":21.5}' : `${rule.remote_topic || 'a/b'}${inForce(rule)}21.5`;
}

export function RuleTester({ type, rule }: { readonly type: Direction; readonly rule: Rule }) {
  const { values: trial, field } = useForm<Trial>({
    topic: sampleTopic(rule.local_topic ?? ''),
    input: type === 'pub' ? '21.5' : sampleFrame(rule),
    retain: false,
    form: 'text',
  });
  const tried = useOutcome(type, rule, trial);
  return (
    <div class="tester">
      <div class="fields">
        {type === 'pub' && <TextField label={t('Topic of the message')} {...field('topic')} mono />}
        <TextField
          label={type === 'pub' ? t('Payload') : t('Frame from NNG')}
          {...field('input')}
          problem={tried.problem?.pointer === '/input' ? tried.problem.message : null}
          mono
          wide={type === 'sub'}
        />
      </div>
      <div class="line">
        <Choice
          label={t('Input format')}
          {...field('form')}
          options={[
            ['text', t('Text')],
            ['hex', 'Hex'],
          ]}
        />
        {type === 'pub' && <Check label="RETAIN" {...field('retain')} />}
      </div>
      <div class="outcome" aria-live="polite">
        <Result tried={tried} type={type} rule={rule} trial={trial} />
      </div>
    </div>
  );
}
