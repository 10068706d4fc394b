// The TLS fields of a bridge to a remote broker: CA, certificate and key. Each is a path on the gateway, or PEM text
// that is pasted or loaded from a local file. Used by mqtt-form.tsx.

import type { Binding, Form } from '../../lib/form.ts';
import type { TlsForm } from '../../lib/tls-doc.ts';
import { t } from '../../lib/words.ts';
import { SecretField } from '../../ui/form.tsx';
import { Alert, Check, TextField } from '../../ui/parts.tsx';

/** Maximum bytes of a PEM file: enough for a short certificate chain. */
const MAX_FILE = 65_536;

interface PemProps extends Binding<string> {
  readonly label: string;
  readonly hint?: string;
  readonly placeholder: string;
}

function PemField(props: PemProps) {
  const { label, value, onValue } = props;
  const read = (event: Event): void => {
    const input = event.currentTarget as HTMLInputElement;
    const file = input.files?.[0];
    if (file !== undefined && file.size <= MAX_FILE) void file.text().then(onValue);
    input.value = '';
  };
  return (
    <div class="pem">
      <TextField {...props} rows={value.includes('\n') ? 5 : 2} mono wide />
      <label class="pem-file">
        {t('Read a file')}
        <input
          type="file"
          accept=".pem,.crt,.cer,.key"
          onChange={read}
          aria-label={t('Read a file: {n}', { n: label })}
        />
      </label>
    </div>
  );
}

export function TlsFields({ values: tls, field, problems }: Form<TlsForm>) {
  return (
    <fieldset class="rule">
      <legend>TLS</legend>
      <p class="note">{t('Certificates: a path on the gateway, or the PEM text itself.')}</p>
      <div class="fields">
        <PemField label={t('Certificate authority')} {...field('ca')} placeholder={t('empty = those of the system')} />
        <PemField label={t('Client certificate')} {...field('cert')} placeholder={t('if the broker requires one')} />
        <PemField
          label={t('Private key')}
          {...field('key')}
          hint={tls.hasKey ? t('empty = unchanged') : undefined}
          placeholder={t('of the client certificate')}
        />
        <SecretField
          label={t('Key password')}
          {...field('keyPassword')}
          hint={tls.hasKeyPassword ? t('empty = unchanged') : undefined}
        />
        <TextField
          label={t('Name in the certificate')}
          {...field('serverName')}
          placeholder={t('the host of the server')}
          mono
        />
        <div class="field check-field">
          <Check label={t('Verify the certificate')} {...field('verify')} />
        </div>
      </div>
      {!tls.verify && <p class="warn-text">{t('Without verification anyone can pretend to be the broker.')}</p>}
      <Alert>{problems.get('ssl/verify')}</Alert>
      <Alert>{problems.get('ssl')}</Alert>
    </fieldset>
  );
}
