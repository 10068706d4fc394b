// Form fields for the rules of a req bridge and the topics of a rep bridge. Used by nng-form.tsx.
import { type BridgeForm, emptyRequest, type RequestForm } from '../../lib/bridge-doc.ts';
import type { Form } from '../../lib/form.ts';
import { t } from '../../lib/words.ts';
import { QosField } from '../../ui/form.tsx';
import { Check, TextField } from '../../ui/parts.tsx';
import { RuleEditors } from './frame.tsx';

function RequestFields({ field }: Form<RequestForm>) {
  return (
    <>
      <TextField label={t('Topic filter of requests')} {...field('local_topic')} placeholder="rpc/+/ask" mono />
      <TextField
        label={t('Topic of replies without Response Topic')}
        {...field('response_topic')}
        placeholder="rpc/{1}/answer"
        mono
      />
      <TextField label={t('Time limit')} {...field('timeout')} placeholder="5s" mono />
      <QosField label={t('QoS of replies')} {...field('qos')} unset={t('default')} />
    </>
  );
}

/** MQTT clients send requests, a local process replies. */
export function RequestRules({ field, problems }: Form<BridgeForm>) {
  return (
    <RuleEditors
      list="requests"
      {...field('requests')}
      problems={problems}
      empty={emptyRequest}
      words={t('Add a rule')}
      enabled={(rule) => rule.field('enable')}
    >
      {(rule) => <RequestFields {...rule} />}
    </RuleEditors>
  );
}

/** A local process asks for retained messages, or publishes. */
export function AnswerFields({ field }: Form<BridgeForm>) {
  return (
    <div class="fields">
      <TextField
        label={t('Topics that requests may use, one filter per line')}
        {...field('topics')}
        placeholder="state/#"
        rows={2}
        mono
        wide
      />
      <div class="field check-field">
        <Check label={t('requests may publish')} {...field('publish')} />
      </div>
    </div>
  );
}
