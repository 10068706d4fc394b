// Markdown rendering for the site: headings get GitHub-style anchors, links between pages point to HTML files, and
// targets outside the site are shown as text. Called by scripts/site/site.ts. Must not emit inline styles or scripts;
// alignment uses a class.
import MarkdownIt from 'markdown-it';
import anchors from 'markdown-it-anchor';
import { bothDialects } from './dialects.ts';

type Token = ReturnType<ReturnType<typeof MarkdownIt>['parse']>[number];

export interface Heading {
  readonly anchor: string;
  readonly text: string;
  /** The text below the heading, for the search index. */
  body: string;
}

/** The first heading. */
export function titleOf(markdown: string): string {
  return /^# (.+)$/m.exec(markdown)?.[1].replaceAll(/[`*]/g, '') ?? '';
}

/** GitHub-style anchors. */
export function anchorOf(heading: string): string {
  return heading
    .trim()
    .toLowerCase()
    .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
    .replaceAll(' ', '-');
}

/** Resolves a link within the site; null if the target is outside it. `names` are the pages. */
export function siteLink(from: string, href: string, names: ReadonlySet<string>): string | null {
  if (/^(?:https?:|mailto:|#)/.test(href)) return href;
  const [file, anchor] = href.split('#');
  const folder = from.includes('/') ? from.slice(0, from.lastIndexOf('/') + 1) : '';
  const target = new URL(file, `http://site/docs/${folder}`).pathname;
  const page = target === '/README.md' ? 'index' : /^\/docs\/(.+)\.md$/.exec(target)?.[1];
  if (page === undefined || !names.has(page)) return target.startsWith('/docs/console/') ? href : null;
  const up = folder === '' ? '' : '../';
  return `${up}${page}.html${anchor === undefined ? '' : `#${anchor}`}`;
}

/** Call its render() with the page's `{ name }`; `headings` collects the entries of the search index. */
export function markdownOf(
  names: ReadonlySet<string>,
  headings: Map<string, Heading[]>,
): ReturnType<typeof MarkdownIt> {
  const md = new MarkdownIt({ html: true });
  md.use(bothDialects);
  md.use(anchors, { slugify: anchorOf, tabIndex: false });
  const relink = (token: Token, name: string): void => {
    if (token.type !== 'link_open') return;
    const href = String(token.attrGet('href') ?? '');
    const there = siteLink(name, href, names);
    if (there === null) token.attrs = [['title', href.replace(/^(?:\.\.\/)+/, '')]];
    else token.attrSet('href', there);
  };
  md.core.ruler.push('site', (state) => {
    const name = String(state.env.name);
    const found: Heading[] = [];
    headings.set(name, found);
    for (const [i, token] of state.tokens.entries()) {
      const style = token.attrGet('style');
      if (style !== null) {
        token.attrs = (token.attrs ?? []).filter(([key]) => key !== 'style');
        token.attrJoin('class', `to-${String(style).replace('text-align:', '')}`);
      }
      if (token.type === 'heading_open')
        found.push({ anchor: String(token.attrGet('id') ?? ''), text: plain(state.tokens[i + 1].content), body: '' });
      else if (found.length > 0 && token.content !== '' && state.tokens[i - 1]?.type !== 'heading_open')
        found[found.length - 1].body += `${plain(token.content)} `;
      for (const inner of token.children ?? []) relink(inner, name);
    }
  });
  md.renderer.rules.table_open = () => '<div class="table"><table>\n';
  md.renderer.rules.table_close = () => '</table></div>\n';
  return md;
}

/** Strips Markdown syntax. */
function plain(text: string): string {
  return text
    .replaceAll(/\]\([^)]*\)/g, ' ')
    .replaceAll(/[`*[\]|]/g, ' ')
    .replaceAll(/\s+/g, ' ')
    .trim();
}
