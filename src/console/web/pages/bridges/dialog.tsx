// The dialog for adding or editing a bridge: NNG (nng-form.tsx) or MQTT (mqtt-form.tsx).
import { useEffect, useRef, useState } from 'preact/hooks';
import type { NngDirection } from '../../../../admin/admin.ts';
import type { BridgeForm } from '../../lib/bridge-doc.ts';
import type { RemoteForm } from '../../lib/remote-doc.ts';
import { t } from '../../lib/words.ts';
import type { Closing } from '../../ui/form.tsx';
import { Dialog, SelectField } from '../../ui/parts.tsx';
import { RemoteBridgeForm } from './mqtt-form.tsx';
import { NngBridgeForm } from './nng-form.tsx';

/** The bridge being edited; `form` is null for a new one. */
export type Edited =
  | { readonly kind: 'nng'; readonly form: BridgeForm | null }
  | { readonly kind: 'mqtt'; readonly form: RemoteForm | null };

type Kind = NngDirection | 'mqtt';

/** The bridge kinds; NNG ones use their SP names. */
const KINDS: readonly (readonly [Kind, string])[] = [
  ['pub', 'MQTT → NNG (pub)'],
  ['sub', 'NNG → MQTT (sub)'],
  ['push', 'MQTT → NNG (push)'],
  ['pull', 'NNG → MQTT (pull)'],
  ['pair', 'MQTT ↔ NNG (pair)'],
  ['req', 'MQTT → NNG → MQTT (req)'],
  ['rep', 'NNG → MQTT → NNG (rep)'],
  ['mqtt', 'MQTT ↔ MQTT'],
];

export function BridgeDialog({ edited, onClose, onSaved }: Closing & { readonly edited: Edited }) {
  const isNew = edited.form === null;
  const [kind, setKind] = useState<Kind>(edited.kind === 'mqtt' ? 'mqtt' : (edited.form?.type ?? 'pub'));
  const [turned, setTurned] = useState(0);
  const body = useRef<HTMLDivElement>(null);
  const remote = kind === 'mqtt';
  // Keep the keyboard focus when the form is swapped.
  useEffect(() => {
    if (turned > 0) body.current?.querySelector('select')?.focus();
  }, [turned, remote]);
  const field = (
    <SelectField
      label={t('Direction')}
      value={kind}
      onValue={(next) => {
        setKind(next);
        setTurned(turned + 1);
      }}
      options={KINDS}
      disabled={!isNew}
    />
  );
  const common = { direction: field, onClose, onSaved };
  return (
    <Dialog title={isNew ? t('Add a bridge') : t('Bridge {n}', { n: edited.form?.name ?? '' })} onClose={onClose} wide>
      <div ref={body} class="dialog-form">
        {kind === 'mqtt' ? (
          <RemoteBridgeForm form={edited.kind === 'mqtt' ? edited.form : null} {...common} />
        ) : (
          <NngBridgeForm type={kind} form={edited.kind === 'nng' ? edited.form : null} {...common} />
        )}
      </div>
    </Dialog>
  );
}
