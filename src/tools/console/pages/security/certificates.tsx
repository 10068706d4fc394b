// Overview alerts for certificates that are expired, expire soon or are unreadable. Renders nothing if there
// are none.

import { isExpiring } from '../../../../core/base/expiry.ts';
import type { CertificateJson } from '../../../admin/api/inspect.ts';
import { date } from '../../lib/format.ts';
import { useData } from '../../lib/live.ts';
import { answerText, t } from '../../lib/words.ts';
import { Badge } from '../../ui/parts.tsx';

const DAY_MS = 86_400_000;
const LOOK_MS = 600_000;

function Alarm({ certificate, nowMs }: { readonly certificate: CertificateJson; readonly nowMs: number }) {
  const { key, file, subject, valid_to: end, error } = certificate;
  const over = error !== undefined || (end !== undefined && end <= nowMs);
  return (
    <li>
      <Badge state={over ? 'bad' : 'warn'} text={t('certificate')} />
      <span>
        <code>{key}</code> {subject ?? file}
        {error !== undefined && `: ${answerText(error)}`}
        {end !== undefined && over && ` · ${t('expired on {n}', { n: date(end) })}`}
        {end !== undefined &&
          !over &&
          ` · ${t('expires in {n} days, on {date}', { n: Math.floor((end - nowMs) / DAY_MS), date: date(end) })}`}
      </span>
    </li>
  );
}

export function Certificates() {
  const list = useData('GET /certificates', {}, LOOK_MS);
  const nowMs = Date.now();
  const bad = (list.value ?? []).filter(
    ({ key, error, valid_from: start = 0, valid_to: end }) =>
      error !== undefined || (end !== undefined && isExpiring(key, start, end, nowMs)),
  );
  if (bad.length === 0) return null;
  return (
    <ul class="plain alarms" aria-label={t('Alarms')}>
      {bad.map((one) => (
        <Alarm key={one.key} certificate={one} nowMs={nowMs} />
      ))}
    </ul>
  );
}
