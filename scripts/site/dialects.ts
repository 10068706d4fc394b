// Offers each HOCON example of the manual in TOML too. Radio buttons choose between the two, so it works without
// scripts; dialects.js only carries the choice to other blocks and pages.

import type MarkdownIt from 'markdown-it';
import { errorText } from '../../src/core/base/errors.ts';
import { guardOf } from '../../src/gateway/config/guards.ts';
import { commentedToml } from '../../src/gateway/config/text/commented-toml.ts';

const BLOCKS = ['', 'bridges.mqtt.NAME', 'proxy.NAME'];

/** Some examples show only the inside of a block. A table in TOML needs its whole path. */
export function inItsBlock(hocon: string): string {
  const keys = hocon.match(/^\w+/gm) ?? [];
  const block = BLOCKS.find((name) => keys.every((key) => guardOf(name ? [...name.split('.'), key] : [key]).key));
  return block ? `${block} {\n${hocon}}\n` : hocon;
}

/** For an example that TOML cannot say, a comment with the reason. */
export function exampleInToml(hocon: string): string {
  try {
    return commentedToml(inItsBlock(hocon)).replace(
      /^# file (\S+)\.(\w+)$/m,
      '# file $1.toml (use this name in place of $1.$2)',
    );
  } catch (error) {
    return `# ${errorText(error)}, so this example needs a .conf file.\n`;
  }
}

export function bothDialects(md: ReturnType<typeof MarkdownIt>): void {
  const { fence } = md.renderer.rules;
  md.renderer.rules.fence = (tokens, at, ...rest) => {
    const html = fence?.(tokens, at, ...rest) ?? '';
    const { info, content } = tokens[at];
    if (info !== 'hocon') return html;
    return `<div class="dialects">
<label><input type="radio" name="dialect-${at}" value="hocon" checked>HOCON</label>
<label><input type="radio" name="dialect-${at}" value="toml">TOML</label>
${html}<pre><code class="language-toml">${md.utils.escapeHtml(exampleInToml(content))}</code></pre>
</div>\n`;
  };
}
