// Starts a replay of the recording page's selection and lists running and finished replays.

import { useState } from 'preact/hooks';
import { call } from '../../../tools/console/lib/api.ts';
import { useAction } from '../../../tools/console/lib/form.ts';
import { count, date } from '../../../tools/console/lib/format.ts';
import { useData } from '../../../tools/console/lib/live.ts';
import { answerText, t } from '../../../tools/console/lib/words.ts';
import { Badge, Button, Empty, Failed, Panel, SelectField, TextField } from '../../../tools/console/ui/parts.tsx';
import type { ReplayJson } from '../routes/replays.ts';

const LOOK_MS = 2000;
const SPEEDS = ['1', '10', '100', '0'] as const;
type Speed = (typeof SPEEDS)[number];
const TONES = { running: 'connected', finished: 'listening', stopped: 'disabled', failed: 'error' } as const;

function speedText(speed: string): string {
  if (speed === '0') return t('without waiting');
  return speed === '1' ? t('as recorded') : t('{n} times as fast', { n: speed });
}

function ReplayRow({ one, onStop }: { readonly one: ReplayJson; readonly onStop: () => void }) {
  return (
    <li>
      <Badge state={TONES[one.state]} text={t(one.state)} />
      <code class="row-name">{`${one.topic} → ${one.prefix}`}</code>
      <span class="muted">{speedText(String(one.speed))}</span>
      <span>{t('{n} published', { n: count(one.published) })}</span>
      {one.refused > 0 && <span class="warn-text">{t('{n} refused', { n: count(one.refused) })}</span>}
      <span class="muted">{one.position === null ? '' : date(one.position)}</span>
      {one.last_error !== null && <span class="warn-text">{answerText(one.last_error)}</span>}
      {one.state === 'running' && <Button onClick={onStop}>{t('Stop')}</Button>}
    </li>
  );
}

export function Replays({ wanted }: { readonly wanted: RecordingQuery }) {
  const list = useData('GET /recording/replays', {}, LOOK_MS);
  const [prefix, setPrefix] = useState('replay/');
  const [speed, setSpeed] = useState<Speed>('1');
  const { error, run } = useAction((request: () => Promise<unknown>) => request().finally(list.reload));
  const start = (): void =>
    run(() => call('POST /recording/replays', { body: { ...wanted, prefix, speed: Number(speed) } }));
  const shown = [...(list.value ?? [])].reverse();
  return (
    <Panel title={t('Publish again')}>
      <div class="bar">
        <TextField
          label={t('Topic prefix')}
          hint={t('added in front of each recorded topic')}
          value={prefix}
          onValue={setPrefix}
          mono
        />
        <SelectField
          label={t('Speed')}
          value={speed}
          onValue={setSpeed}
          options={SPEEDS.map((one) => [one, speedText(one)])}
        />
        <Button kind="primary" onClick={start}>
          {t('Publish again')}
        </Button>
      </div>
      <Failed error={error ?? list.error} />
      {shown.length === 0 ? (
        <Empty>{t('No replays yet.')}</Empty>
      ) : (
        <ul class="plain rows">
          {shown.map((one) => (
            <ReplayRow
              key={one.id}
              one={one}
              onStop={() => run(() => call('DELETE /recording/replays/{id}', { id: String(one.id) }))}
            />
          ))}
        </ul>
      )}
    </Panel>
  );
}

/** The selected filter and time range. */
export interface RecordingQuery {
  readonly topic: string;
  readonly from: string;
}
