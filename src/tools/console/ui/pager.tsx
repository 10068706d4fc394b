// Steps through a list that the gateway gives page by page.
import type { MetaJson } from '../../admin/api/paging.ts';
import { count } from '../lib/format.ts';
import { t } from '../lib/words.ts';
import { Button } from './parts.tsx';

export function Pager({ meta, onPage }: { readonly meta: MetaJson; readonly onPage: (page: number) => void }) {
  const pages = Math.max(1, Math.ceil(meta.count / meta.limit));
  const first = meta.count === 0 ? 0 : (meta.page - 1) * meta.limit + 1;
  return (
    <nav class="pager" aria-label={t('List pages')}>
      <span class="muted">
        {t('{from}–{to} of {n}', {
          from: first,
          to: Math.min(meta.count, meta.page * meta.limit),
          n: count(meta.count),
        })}
      </span>
      <Button data-repeats disabled={meta.page <= 1} onClick={() => onPage(meta.page - 1)}>
        {t('Back')}
      </Button>
      <span>
        {meta.page} / {pages}
      </span>
      <Button data-repeats disabled={!meta.hasnext} onClick={() => onPage(meta.page + 1)}>
        {t('Next')}
      </Button>
    </nav>
  );
}
