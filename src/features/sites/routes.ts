// REST: this gateway's own report as a site, and the sites that report to it.
import * as v from 'valibot';
import { collect, NAME_LIST_QUERY, paged } from '../../tools/admin/api/paging.ts';
import { route } from '../../tools/admin/http/route.ts';
import { FLAG, INT, mapOf } from '../../tools/admin/http/schema.ts';
import { SITE_REPORT, SITE_ROW, SITE_STATES } from './report.ts';

export const SITE_ROUTES = [
  route('GET /site', {
    text: "this gateway's report as of now; null without a site block",
    role: 'viewer',
    reply: { data: v.nullable(SITE_REPORT) },
    handle: (_, { sites }) => ({ data: sites?.report() ?? null }),
  }),
  route('GET /sites', {
    text: 'the sites that report to this gateway, worst first, and how many are in each state',
    role: 'viewer',
    query: NAME_LIST_QUERY,
    reply: { ...paged(SITE_ROW), enabled: FLAG, states: mapOf(INT) },
    handle: async ({ query }, { sites }) => {
      const known = sites?.list() ?? null;
      const rows = known ?? [];
      const counts = SITE_STATES.map((state) => [state, rows.filter((row) => row.state === state).length] as const);
      const page = await collect(
        rows,
        ({ name }) => query.search(name),
        (row) => row,
        query,
      );
      return { ...page, enabled: known !== null, states: Object.fromEntries(counts) };
    },
  }),
];
