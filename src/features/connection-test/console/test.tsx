// Test connection: step-by-step results of connecting to a bridge's peer. The form receives the
// failed steps and shows each at its field.

import { useEffect, useState } from 'preact/hooks';
import type { ApiProblem, NngDirection } from '../../../tools/admin/admin.ts';
import { REFUSALS } from '../../../tools/console/chinese/errors.ts';
import { call } from '../../../tools/console/lib/api.ts';
import { useAction } from '../../../tools/console/lib/form.ts';
import { date } from '../../../tools/console/lib/format.ts';
import { answerText, language, t } from '../../../tools/console/lib/words.ts';
import { Aside, Badge, Button, Failed, TextField } from '../../../tools/console/ui/parts.tsx';
import type { ProbeStepJson } from '../routes.ts';

type Certificate = NonNullable<ProbeStepJson['certificate']>;

const TONES = { ok: 'good', warning: 'warn', failed: 'bad', skipped: 'disabled' } as const;

function stepName(step: ProbeStepJson['step']): string {
  return {
    resolve: t('Name'),
    connect: t('Connection'),
    tls: 'TLS',
    mqtt: t('Login'),
    rate: t('Speed'),
    subscribe: t('Subscribe'),
    publish: t('Publish'),
    listen: t('Listen'),
    sp: t('Protocol'),
  }[step];
}

function stepText({ step, code = 0, text }: ProbeStepJson): string {
  return (language.get() === 'zh' && step === 'mqtt' && REFUSALS[code]) || answerText(text);
}

function CertificateFacts({ certificate }: { readonly certificate: Certificate }) {
  return (
    <span class="muted small">
      {certificate.subject}
      {certificate.names.length > 0 && ` · ${certificate.names.join(', ')}`}
      {` · ${t('issued by {n}', { n: certificate.issuer })}`}
      {` · ${t('valid until {n}', { n: date(certificate.valid_to) })}`}
    </span>
  );
}

function Steps({ steps }: { readonly steps: readonly ProbeStepJson[] }) {
  return (
    <ol class="plain steps" aria-label={t('Result of the test')}>
      {steps.map((step, i) => (
        <li key={i}>
          <Badge state={TONES[step.outcome]} text={t(step.outcome)} />
          <b>{stepName(step.step)}</b>
          <span class="step-text">
            {step.about !== undefined && <code>{step.about}</code>} {step.about !== step.text && stepText(step)}
            {step.certificate !== undefined && <CertificateFacts certificate={step.certificate} />}
          </span>
        </li>
      ))}
    </ol>
  );
}

/** The test target: a document or an existing bridge. */
export interface Tested {
  readonly type: NngDirection | 'mqtt';
  readonly name: string;
  /** Builds the current document; null = test the existing bridge. */
  readonly document: (() => { document: Record<string, unknown> } | { problem: ApiProblem }) | null;
}

interface ConnectionTestProps {
  readonly tested: Tested;
  readonly onProblems?: (problems: readonly ApiProblem[]) => void;
}

/** @param onProblems receives the errors, with pointers into the document */
export function ConnectionTest({ tested, onProblems }: ConnectionTestProps) {
  const [topic, setTopic] = useState('');
  const test = async (): Promise<readonly ProbeStepJson[] | null> => {
    const made = tested.document?.() ?? null;
    if (made !== null && 'problem' in made) {
      onProblems?.([made.problem]);
      return null;
    }
    const body = {
      type: tested.type,
      name: tested.name || undefined,
      document: made?.document,
      publish_to: topic.trim() || undefined,
    };
    const { data } = await call('POST /test_connection', { body });
    const failed = data.filter(({ outcome, pointer }) => outcome === 'failed' && pointer !== undefined);
    onProblems?.(failed.map((step) => ({ pointer: step.pointer ?? '', message: stepText(step) })));
    return data;
  };
  const { busy, value: steps, error, run } = useAction(test, tested.document?.() ?? null);
  // On a card, opening the panel starts the test.
  useEffect(() => {
    if (tested.document === null) run();
  }, []);
  return (
    <Aside look="connection-test" onEnter={run}>
      <div class="line">
        <Button onClick={run} disabled={busy}>
          {busy ? t('Testing …') : t('Test connection')}
        </Button>
        {tested.type === 'mqtt' && (
          <TextField
            label={t('Test message to topic')}
            value={topic}
            onValue={setTopic}
            placeholder={t('empty = none is sent')}
            mono
          />
        )}
      </div>
      {tested.type === 'mqtt' && (
        <p class="muted small">
          {t('With a test message or edited settings, the remote may briefly disconnect the running bridge.')}
        </p>
      )}
      <Failed error={error} />
      <div aria-live="polite">{steps !== null && <Steps steps={steps} />}</div>
    </Aside>
  );
}
