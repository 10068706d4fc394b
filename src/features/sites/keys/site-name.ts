// The name of a site inside its configuration. ${site.name} is filled in within any text, also in quotes and in TOML,
// so that one file serves many boxes, and a kept change stays right on a card that is cloned. Pure.
import { SITE_NAME } from '../../../core/mqtt/site-topics.ts';
import type { LoadOptions } from '../../../gateway/config/config.ts';
import { type BlockNode, type Node, textAt, textNode } from '../../../gateway/config/text/node.ts';

/** A valid name that no text of a real configuration contains. */
export const ANY_SITE = 'any-site-7f3a9c';

const FOR_ANY_SITE = ' # for any site: ';

export function withSiteName(tree: BlockNode): BlockNode {
  const name = textAt(tree, 'site', 'name');
  return name ? (filled(tree, name) as BlockNode) : tree;
}

function filled(node: Node, name: string): Node {
  if (node.kind === 'list') return { ...node, items: node.items.map((item) => filled(item, name)) };
  if (node.kind === 'scalar')
    return node.text.includes(SITE_NAME) ? textNode(node.text.split(SITE_NAME).join(name), node.at) : node;
  const fields = [...node.fields].map(([key, one]) => [key, { ...one, value: filled(one.value, name) }] as const);
  return { ...node, fields: new Map(fields) };
}

/**
 * Reads 50-console.conf as releases up to 1.4.0 have stored it: a line with the reference holds the name itself, and
 * then that line as a comment. A line whose value a person has edited stays as it is.
 */
export function withNameLeftOpen(text: string): string {
  if (!text.includes(FOR_ANY_SITE)) return text;
  return text.replace(/^( *)(.*)$/gm, (line, indent: string, rest: string) => {
    // The value may contain the mark too, and then the comment does so as often.
    const pieces = rest.split(FOR_ANY_SITE);
    const half = pieces.length / 2;
    const [filled, open] = [pieces.slice(0, half), pieces.slice(half)].map((some) => some.join(FOR_ANY_SITE));
    const around = open.split(SITE_NAME);
    if (around.length < 2) return line;
    const name = filled
      .slice(around[0].length)
      .slice(0, (filled.length - around.join('').length) / (around.length - 1));
    return /^[^"\\]+$/.test(name) && around.join(name) === filled ? indent + open : line;
  });
}

/** The same start for ANY_SITE; null if neither a variable nor `--set` gives the name. */
export function asAnySite(options: LoadOptions, name: string): LoadOptions | null {
  const { env = {}, set = [] } = options;
  const setting = `site.name=${name}`;
  if (!Object.values(env).includes(name) && !set.includes(setting)) return null;
  return {
    ...options,
    env: Object.fromEntries(Object.entries(env).map(([key, value]) => [key, value === name ? ANY_SITE : value])),
    set: set.map((one) => (one === setting ? `site.name=${ANY_SITE}` : one)),
  };
}
