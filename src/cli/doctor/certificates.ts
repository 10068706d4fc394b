// `tidegate doctor`, certificates: whether each certificate of a configuration is valid now, and for how long.

import { withNoun } from '../../base/text/plural.ts';
import type { Loaded } from '../../config/config.ts';
import { certificatesOf, daysLeft, SOON_MS } from '../../gateway/certificates.ts';
import { type Finding, Findings } from './finding.ts';

const RENEW = 'renew it; a running gateway uses the new files at once';

export function checkCertificates({ tree }: Loaded, cwd: string, nowMs: number = Date.now()): Finding[] {
  const found = new Findings('certificates');
  for (const { key, file, error, names = [], subject = '', validFrom = 0, validTo = 0 } of certificatesOf(
    tree,
    cwd,
    nowMs,
  )) {
    const about = `${key}${file === '' ? '' : ` (${file})`}`;
    const day = new Date(validTo).toISOString().slice(0, 10);
    const whom = names.length > 0 ? names.join(', ') : subject;
    if (error !== undefined) found.fail(`${about}: ${error}`, 'correct the path, or put the certificate there');
    else if (validFrom > nowMs)
      found.fail(`${about} is valid from ${new Date(validFrom).toISOString().slice(0, 10)}`, 'set the clock, or wait');
    else if (validTo <= nowMs) found.fail(`${about}, for ${whom}, expired on ${day}`, RENEW);
    else if (validTo - nowMs < SOON_MS)
      found.warn(`${about}, for ${whom}, expires in ${withNoun(daysLeft(validTo, nowMs), 'day')}, on ${day}`, RENEW);
    else found.ok(`${about}, for ${whom}, is valid until ${day}`);
  }
  return found.list;
}
