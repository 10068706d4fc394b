// Dry run of a bridge rule on one message or frame, shown byte by byte. The gateway evaluates it (POST /nng/test);
// nothing is sent.

import { hexTag, tagBytes } from '../../../../core/base/text/frame-tag.ts';
import type { NngDirection } from '../../../admin/admin.ts';
import type { NngOutcomeJson } from '../../../admin/api/nng-bridges.ts';
import type { InputOf } from '../../../admin/client.ts';
import { textOf } from '../../lib/api.ts';
import { encodeText, fromBase64, fromHex, toBase64 } from '../../lib/bytes.ts';
import { useSettled } from '../../lib/delayed.ts';
import { useForm } from '../../lib/form.ts';
import { cut, cutPayload, DEFAULT_DELIMITER } from '../../lib/frame.ts';
import { type Fetched, useData } from '../../lib/live.ts';
import { sampleTopic } from '../../lib/topic-filter.ts';
import type { ReqList, Rule } from '../../lib/types.ts';
import { answerText, t } from '../../lib/words.ts';
import { SampleFormat } from '../../ui/form.tsx';
import { FrameBytes } from '../../ui/frame-bytes.tsx';
import { Alert, Aside, Badge, Check, Facts, TextField } from '../../ui/parts.tsx';

/** A rule's direction: pub turns messages into frames, sub frames into messages. */
export type Direction = 'pub' | 'sub';

interface Trial {
  readonly topic: string;
  readonly input: string;
  readonly retain: boolean;
  readonly form: 'text' | 'hex';
}

function inputBytes(trial: Trial): Uint8Array | null {
  return trial.form === 'hex' ? fromHex(trial.input) : encodeText(trial.input);
}

interface TesterProps {
  readonly type: Direction;
  /** The bridge that the rule belongs to; by default the one named like its direction. */
  readonly bridge?: NngDirection;
  readonly list?: ReqList;
  readonly rule: Rule;
}

function bodyOf(props: TesterProps, trial: Trial, bytes: Uint8Array): InputOf<'POST /nng/test'>['body'] {
  const { type, bridge = type, list, rule } = props;
  const document = { type: bridge, list, rule };
  if (type === 'sub') return { ...document, frame_base64: toBase64(bytes) };
  return { ...document, topic: trial.topic, payload_base64: toBase64(bytes), retain: trial.retain };
}

/** The effective delimiter. */
function inForce(rule: Rule): string {
  return rule.nng_delimiter || DEFAULT_DELIMITER;
}

function tagOf(rule: Rule): Uint8Array {
  return tagBytes(rule.frame === 'tag' ? (rule.tag ?? '') : '');
}

/** A frame in its parts, given the payload in it. */
function Split({ frame, payload, rule }: { frame: Uint8Array; payload: Uint8Array; rule: Rule }) {
  const tag = tagOf(rule);
  const hasTopic = (rule.frame ?? 'topic') === 'topic';
  const segments = hasTopic ? cut(frame, payload, encodeText(inForce(rule))) : cutPayload(frame, tag.length);
  return <FrameBytes frame={frame} segments={segments} />;
}

function WorkResult({ topic, qos, retain }: NonNullable<NngOutcomeJson['result']>) {
  if (topic === '') return <p>{t('Its reply acknowledges the job, and is not published.')}</p>;
  return (
    <p>
      {t('Its reply, unless it is empty, is published on')} <code>{topic}</code> (QoS {qos}
      {retain && `, ${t('retained')}`})
    </p>
  );
}

/** @param input the payload or frame that was tried */
function Result({ tried, input, rule, list }: TesterProps & { tried: Fetched<NngOutcomeJson>; input: Uint8Array }) {
  const { value: outcome, error } = tried;
  if (error !== null)
    return <Alert>{textOf(error).replace(/^.*(?:forwards|subscription|work|requests)\[0\]\.?/, '')}</Alert>;
  if (outcome === null) return <p class="muted">…</p>;
  if (!outcome.matched)
    return (
      <p>
        <Badge state="off" text={t('no match')} /> {answerText(outcome.reason ?? '')}
      </p>
    );
  const matches = <Badge state="good" text={t('matches')} />;
  if (outcome.frame_base64 !== undefined) {
    const frame = fromBase64(outcome.frame_base64);
    return (
      <>
        <p>
          {matches}{' '}
          {list === undefined
            ? t('NNG subscribers receive this frame ({n} bytes):', { n: frame.length })
            : t('One worker receives this frame ({n} bytes):', { n: frame.length })}
        </p>
        <Split frame={frame} payload={input} rule={rule} />
        {outcome.result && <WorkResult {...outcome.result} />}
      </>
    );
  }
  const payload = fromBase64(outcome.payload_base64 ?? '');
  const code = (text: string | undefined) => <code>{text}</code>;
  return (
    <>
      <p>
        {matches} {t('The frame is split as follows:')}
      </p>
      <Split frame={input} payload={payload} rule={rule} />
      <p>{t('and published as')}</p>
      <Facts
        rows={[
          [t('Topic'), code(outcome.topic)],
          [t('Payload'), code(outcome.payload ?? t('{n} bytes', { n: payload.length }))],
          ['QoS', `${outcome.qos}${outcome.retain ? `, ${t('retained')}` : ''}`],
          ...(outcome.traceparent === undefined ? [] : [['traceparent', code(outcome.traceparent)] as const]),
        ]}
      />
    </>
  );
}

/** An initial sample frame that matches the rule. */
function sampleFrame(rule: Rule): Pick<Trial, 'input' | 'form'> {
  if (rule.frame === 'payload') return { input: '{"temp":21.5}', form: 'text' };
  if (rule.frame !== 'tag') return { input: `${rule.remote_topic || 'a/b'}${inForce(rule)}21.5`, form: 'text' };
  const frame = Uint8Array.of(...tagOf(rule), ...encodeText('21.5'));
  const isPrintable = frame.every((byte) => byte >= 0x20 && byte < 0x7f);
  return isPrintable
    ? { input: String.fromCharCode(...frame), form: 'text' }
    : { input: hexTag(frame).slice('0x'.length), form: 'hex' };
}

export function RuleTester(props: TesterProps) {
  const { type, rule } = props;
  const { values: trial, field } = useForm<Trial>({
    topic: sampleTopic(rule.local_topic ?? ''),
    retain: false,
    ...(type === 'pub' ? { input: '21.5', form: 'text' } : sampleFrame(rule)),
  });
  const input = inputBytes(trial);
  const tried = useData('POST /nng/test', { body: useSettled(bodyOf(props, trial, input ?? new Uint8Array(0))) });
  return (
    <Aside look="tester">
      <div class="fields">
        {type === 'pub' && <TextField label={t('Topic of the message')} {...field('topic')} mono />}
        <TextField
          label={type === 'pub' ? t('Payload') : t('Frame from NNG')}
          {...field('input')}
          problem={input === null ? t('Not valid hex.') : null}
          mono
          wide={type === 'sub'}
        />
      </div>
      <div class="line">
        <SampleFormat {...field('form')} />
        {type === 'pub' && <Check label="RETAIN" {...field('retain')} />}
      </div>
      <div class="outcome" aria-live="polite">
        {input !== null && <Result {...props} tried={tried} input={input} />}
        {(tried.error === null ? (tried.value?.warnings ?? []) : []).map((text) => (
          <p key={text} class="warn-text">
            <Badge state="warn" text={t('warning')} /> {answerText(text)}
          </p>
        ))}
      </div>
    </Aside>
  );
}
