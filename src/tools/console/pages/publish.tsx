// The publish form, with all MQTT 5 publisher properties and browser-stored templates. Publishes through the API.
import { useState } from 'preact/hooks';
import { PHRASES } from '../../../core/base/text/phrases.ts';
import type { Qos } from '../../../core/mqtt/packet.ts';
import { ApiError, type InputOf } from '../../admin/client.ts';
import { call, textOf } from '../lib/api.ts';
import { encodeText, fromBase64, fromHex, toBase64 } from '../lib/bytes.ts';
import { type Binding, type Form, type Problems, useAction, useForm } from '../lib/form.ts';
import { hrefOf } from '../lib/route.ts';
import { dropTemplate, keepTemplate, type PublishTemplate, templates } from '../lib/templates.ts';
import { readUserProperties } from '../lib/user-properties.ts';
import { t } from '../lib/words.ts';
import { QosField } from '../ui/form.tsx';
import { ActionForm, Aside, Button, Check, Panel, SelectField, TextField } from '../ui/parts.tsx';
import { useProblemFocus } from '../ui/problem-focus.ts';
import { tell } from '../ui/toast.tsx';

const EMPTY = {
  topic: '',
  payload: '',
  form: 'text',
  qos: '0',
  retain: '',
  contentType: '',
  responseTopic: '',
  correlation: '',
  expiry: '',
  isText: '',
  user: '',
};
type Fields = typeof EMPTY;

function decoded({ form, payload }: Fields): Uint8Array | null {
  if (form === 'text') return encodeText(payload);
  if (form === 'hex') return fromHex(payload);
  try {
    return fromBase64(payload.trim());
  } catch {
    return null;
  }
}

/** The request body, or the errors by field. */
function bodyOf(
  fields: Fields,
): { readonly body: InputOf<'POST /mqtt/publish'>['body'] } | { readonly problems: Problems } {
  const raw = decoded(fields);
  if (raw === null)
    return { problems: new Map([['payload', fields.form === 'hex' ? t('Not valid hex.') : t('Not valid Base64.')]]) };
  if (!/^\d{0,10}$/.test(fields.expiry)) return { problems: new Map([['expiry', t('A number of seconds.')]]) };
  const user = readUserProperties(fields.user);
  if (user === null) return { problems: new Map([['user', t('One per line, as name: value; each name once.')]]) };
  const properties = {
    ...(fields.contentType === '' ? {} : { content_type: fields.contentType }),
    ...(fields.responseTopic === '' ? {} : { response_topic: fields.responseTopic }),
    ...(fields.correlation === '' ? {} : { correlation_data: fields.correlation }),
    ...(fields.expiry === '' ? {} : { message_expiry_interval: Number(fields.expiry) }),
    ...(fields.isText === '' ? {} : { payload_format_indicator: 1 }),
    ...(Object.keys(user).length === 0 ? {} : { user_properties: user }),
  };
  const { topic, qos, retain } = fields;
  const message = {
    topic,
    payload: toBase64(raw),
    decoding: 'base64',
    qos: Number(qos) as Qos,
    retain: retain !== '',
  } as const;
  return { body: Object.keys(properties).length === 0 ? message : { ...message, properties } };
}

/** Takes only the current form's fields: a template may predate it. */
function filled(template: PublishTemplate): Fields {
  const fields = { ...EMPTY };
  for (const name of Object.keys(EMPTY) as (keyof Fields)[]) fields[name] = template[name] ?? EMPTY[name];
  return fields;
}

function Templates({ fields, onFields }: { readonly fields: Fields; readonly onFields: (fields: Fields) => void }) {
  const [all, setAll] = useState(templates());
  const [name, setName] = useState('');
  const [chosen, setChosen] = useState('');
  const choose = (wanted: string): void => {
    setChosen(wanted);
    const template = all.get(wanted);
    if (template !== undefined) onFields(filled(template));
  };
  const save = (): void => {
    if (name.trim() === '') return;
    keepTemplate(name.trim(), fields);
    setAll(templates());
    setChosen(name.trim());
  };
  return (
    <details>
      <summary>{t('Templates')}</summary>
      <Aside look="fields" onEnter={save}>
        <SelectField
          label={t('Template')}
          value={chosen}
          onValue={choose}
          options={[['', '–'], ...[...all.keys()].map((one) => [one, one] as const)]}
        />
        <TextField label={t('Save as')} value={name} onValue={setName} />
      </Aside>
      <div class="line">
        <Button disabled={name.trim() === ''} onClick={save}>
          {t('Save template')}
        </Button>
        <Button
          disabled={chosen === ''}
          onClick={() => {
            dropTemplate(chosen);
            setAll(templates());
            setChosen('');
          }}
        >
          {t('Delete template')}
        </Button>
      </div>
    </details>
  );
}

/** Binds a checkbox to a text field, since templates store only text. */
function asFlag({ value, onValue }: Binding<string>) {
  return { value: value !== '', onValue: (on: boolean) => onValue(on ? '1' : '') };
}

function PropertyFields({ field }: Form<Fields>) {
  return (
    <details>
      <summary>{t('Properties')}</summary>
      <div class="fields">
        <TextField label={t('Content type')} {...field('contentType')} mono />
        <TextField label={t('Response topic')} {...field('responseTopic')} mono />
        <TextField label={t('Correlation data')} {...field('correlation')} mono />
        <TextField label={t('Expires after (seconds)')} {...field('expiry')} mono />
        <TextField
          label={t('User properties')}
          hint={t('One per line, as name: value; each name once.')}
          {...field('user')}
          rows={3}
          mono
          wide
        />
        <Check label={t('The payload is UTF-8 text')} {...asFlag(field('isText'))} />
      </div>
    </details>
  );
}

/** Resolves to true if the gateway has the message, but has not acknowledged it in time. Never rejects. */
async function publish(body: InputOf<'POST /mqtt/publish'>['body'], topic: string): Promise<boolean> {
  try {
    await call('POST /mqtt/publish', { body });
    tell(t('Published to {n}.', { n: topic }));
  } catch (error) {
    if (error instanceof ApiError && error.detail === PHRASES.publishWaits) return true;
    tell(textOf(error), true);
  }
  return false;
}

export function Publish() {
  const [problems, setProblems] = useState<Problems>();
  const form = useForm(EMPTY, problems);
  const { values: fields, field, set } = form;
  const around = useProblemFocus<HTMLDivElement>(problems);
  const { busy, value: waits, run } = useAction(publish, fields);
  const submit = (): void => {
    const made = bodyOf(fields);
    setProblems('problems' in made ? made.problems : undefined);
    if ('body' in made) run(made.body, fields.topic);
  };
  return (
    <Panel title={t('Publish')}>
      <ActionForm onSend={submit}>
        <div ref={around}>
          <div class="fields">
            <TextField label={t('Topic')} {...field('topic')} mono required wide />
            <TextField label={t('Payload')} {...field('payload')} rows={5} mono wide />
            <SelectField
              label={t('Payload format')}
              {...field('form')}
              options={[
                ['text', t('Text')],
                ['hex', 'Hex'],
                ['base64', 'Base64'],
              ]}
            />
            <QosField {...field('qos')} />
          </div>
          <PropertyFields {...form} />
        </div>
        <Templates fields={fields} onFields={set} />
        <div class="line">
          <Check label="RETAIN" {...asFlag(field('retain'))} />
          <span class="spring" />
          {busy && <span class="muted">{t('Waiting for the acknowledgement.')}</span>}
          <Button kind="primary" type="submit">
            {t('Publish')}
          </Button>
        </div>
        {waits === true && (
          <p class="warn-text" role="alert">
            {t('The message waits for a bridge or the disk. Publishing it again would send it twice.')}{' '}
            <a href={hrefOf('queues')}>{t('Queues')}</a>
          </p>
        )}
      </ActionForm>
    </Panel>
  );
}
