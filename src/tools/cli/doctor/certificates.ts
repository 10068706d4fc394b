// `tidegate doctor`, certificates: whether each certificate and revocation list of a configuration is valid now, and
// for how long. `tidegate check` gives the same warnings.

import { isExpiring, isRevocationList } from '../../../core/base/expiry.ts';
import { withNoun } from '../../../core/base/text/plural.ts';
import { authoritiesWithoutList, certificatesOf, daysLeft, LIST_EXPIRY } from '../../../gateway/certificates.ts';
import type { Loaded } from '../../../gateway/config/config.ts';
import type { CertificateView } from '../../admin/admin.ts';
import { type Finding, Findings } from './finding.ts';

const RENEW = 'renew it; a running gateway uses the new files at once';
const ADD_LIST = 'add a current list, unless that authority issues no client certificates';
/** A bundle of the system has about 150 authorities. */
const MAX_NAMED = 5;

interface Validity {
  readonly verdict: 'ok' | 'warn' | 'fail';
  /** Follows the name of the certificate. */
  readonly text: string;
  readonly advice: string;
}

function validityOf(view: CertificateView, nowMs: number): Validity {
  const { key, validFrom = 0, validTo } = view;
  const day = (ms: number): string => new Date(ms).toISOString().slice(0, 10);
  const [advice, effect] = [RENEW, isRevocationList(view) ? `; ${LIST_EXPIRY}` : ''];
  // A stale list locks nobody out if the clients' certificates come from another authority.
  const verdict = view.hasCurrentSibling === true ? 'warn' : 'fail';
  if (validFrom > nowMs)
    return { verdict, text: `is valid from ${day(validFrom)}${effect}`, advice: 'set the clock, or wait' };
  if (validTo === undefined) return { verdict: 'ok', text: 'does not expire', advice };
  if (validTo <= nowMs) return { verdict, text: `expired on ${day(validTo)}${effect}`, advice };
  if (!isExpiring(key, validFrom, validTo, nowMs))
    return { verdict: 'ok', text: `is valid until ${day(validTo)}`, advice };
  const left = withNoun(daysLeft(validTo, nowMs), 'day');
  return { verdict: 'warn', text: `expires in ${left}, on ${day(validTo)}${effect}`, advice };
}

/** Says whose clients are or may be refused although the file has a current list; null if nobody's are. */
function listGap({ tree }: Loaded, view: CertificateView, cwd: string, nowMs: number): Validity | null {
  if (!isRevocationList(view) || view.error !== undefined || validityOf(view, nowMs).verdict === 'fail') return null;
  const unlisted = authoritiesWithoutList(tree, view.key, cwd, nowMs);
  if (unlisted === null || unlisted.names.length === 0) return null;
  const { names, hasCurrentSibling } = unlisted;
  const more = names.length > MAX_NAMED ? ` and ${names.length - MAX_NAMED} more` : '';
  const clients = hasCurrentSibling ? 'own clients, if there are any, are refused' : 'clients are all refused';
  const text = `has no current list of ${names.slice(0, MAX_NAMED).join(', ')}${more}, whose ${clients}`;
  return { verdict: hasCurrentSibling ? 'warn' : 'fail', text, advice: ADD_LIST };
}

export function checkCertificates(loaded: Loaded, cwd: string, nowMs: number = Date.now()): Finding[] {
  const found = new Findings('certificates');
  for (const view of certificatesOf(loaded.tree, cwd, nowMs)) {
    const { key, file, error, names = [], subject = '', validFrom = 0 } = view;
    const about = `${key}${file === '' ? '' : ` (${file})`}`;
    const kind = isRevocationList(view) ? 'revocation list' : 'certificate';
    if (error !== undefined) {
      found.fail(`${about}: ${error}`, `correct the path, or put the ${kind} there`);
      continue;
    }
    // An address may be there twice, as an IP name and as a DNS name.
    const whom = names.length > 0 ? [...new Set(names)].join(', ') : subject;
    const { verdict, text, advice } = validityOf(view, nowMs);
    const line = whom === '' || validFrom > nowMs ? `${about} ${text}` : `${about}, for ${whom}, ${text}`;
    const gap = listGap(loaded, view, cwd, nowMs);
    if (verdict !== 'ok') found[verdict](line, advice);
    else if (gap === null) found.ok(line);
    if (gap !== null) found[gap.verdict](`${about} ${gap.text}`, gap.advice);
  }
  return found.list;
}

/** Leaves out the files that cannot be read, which `tidegate check` finds by itself. */
export function expiryWarnings(loaded: Loaded, cwd: string): { key: string; message: string }[] {
  const nowMs = Date.now();
  return certificatesOf(loaded.tree, cwd, nowMs).flatMap((view) => {
    const { verdict, text } = validityOf(view, nowMs);
    const whose = view.hasCurrentSibling === true ? `, for ${view.subject},` : '';
    const gap = listGap(loaded, view, cwd, nowMs);
    const texts = [verdict === 'ok' ? [] : `${whose} ${text}`, gap === null ? [] : ` ${gap.text}`].flat();
    return texts.map((one) => ({ key: view.key, message: `${view.file || 'it'}${one}` }));
  });
}
