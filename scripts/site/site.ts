// The documentation as a site: docs/ and README.md become dist/docs, which the console serves at /docs without any
// other host: pages, styles, search and its index. Run by `make site` and by scripts/build.ts. The output is
// reproducible. Pages have no inline scripts or styles, which the console's content security policy forbids. Sources:
// https://markdown-it.github.io/markdown-it/ (Markdown to HTML), https://lucaong.github.io/minisearch/ (index).
import { cpSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import MiniSearch from 'minisearch';
import { INDEX_OPTIONS, type Section } from '../../src/tools/console/site/words.ts';
import { writeList } from '../build/page-list.ts';
import { copyShipped, shippedFiles } from '../build/shipped.ts';
import { CHAPTERS } from './contents.ts';
import { type Heading, markdownOf, titleOf } from './markdown.ts';
import { type Place, pageHtml } from './shell.ts';

const root = path.join(import.meta.dirname, '../..');
const docs = path.join(root, 'docs');
const web = path.join(root, 'src/tools/console/site');

/** Every shipped page of docs/ by its name, in the order of the chapters. */
function places(): Place[] {
  const files = shippedFiles(docs).filter((name) => name.endsWith('.md'));
  const unlisted = new Set(files.map((name) => name.slice(0, -'.md'.length)).sort());
  const found: Place[] = [];
  for (const { title: chapter, pages } of CHAPTERS)
    for (const page of pages)
      for (const name of page.endsWith('*')
        ? [...unlisted].filter((one) => one.startsWith(page.slice(0, -1)))
        : [page]) {
        if (!unlisted.delete(name) && name !== 'index') continue;
        const file = name === 'index' ? path.join(root, 'README.md') : path.join(docs, `${name}.md`);
        const text = readFileSync(file, 'utf8');
        // Links in README.md are relative to the project root.
        const markdown = name === 'index' ? text.replaceAll('](docs/', '](') : text;
        found.push({ name, chapter, title: name === 'index' ? 'Overview' : titleOf(markdown), markdown });
      }
  if (unlisted.size > 0) throw new Error(`scripts/site/contents.ts lacks ${[...unlisted].join(', ')}`);
  return found;
}

/** Returns the input files. */
async function searchScript(folder: string): Promise<string[]> {
  const { metafile } = await build({
    entryPoints: [path.join(web, 'search.ts')],
    outfile: path.join(folder, 'search.js'),
    bundle: true,
    minify: true,
    format: 'iife',
    target: ['chrome123', 'firefox121', 'safari17.5'],
    legalComments: 'none',
    logLevel: 'warning',
    metafile: true,
    absWorkingDir: root,
  });
  return Object.keys(metafile.inputs);
}

function searchIndex(all: readonly Place[], headings: ReadonlyMap<string, readonly Heading[]>): string {
  const index = new MiniSearch<Section>(INDEX_OPTIONS);
  let id = 0;
  for (const { name, title } of all)
    for (const { anchor, text, body } of headings.get(name) ?? [])
      index.add({
        id: id++,
        url: `${name}.html${anchor === '' ? '' : `#${anchor}`}`,
        page: title,
        heading: text,
        text: body,
      });
  return JSON.stringify(index);
}

/** Builds next to `folder` and replaces it only when complete. Returns the package files that were bundled. */
export async function buildSite(folder: string): Promise<string[]> {
  const fresh = `${folder}.${process.pid}`;
  try {
    mkdirSync(fresh, { recursive: true });
    const all = places();
    const headings = new Map<string, Heading[]>();
    const markdown = markdownOf(new Set(all.map(({ name }) => name)), headings);
    for (const [at, place] of all.entries()) {
      const file = path.join(fresh, `${place.name}.html`);
      mkdirSync(path.dirname(file), { recursive: true });
      writeFileSync(file, pageHtml(all, at, markdown.render(place.markdown, { name: place.name })));
    }
    copyShipped(docs, fresh, (name) => /\.(?:svg|webp)$/.test(name));
    cpSync(path.join(web, '../icon.svg'), path.join(fresh, 'icon.svg'));
    cpSync(path.join(web, 'site.css'), path.join(fresh, 'site.css'));
    for (const name of ['dialects.css', 'dialects.js'])
      cpSync(path.join(import.meta.dirname, name), path.join(fresh, name));
    writeFileSync(path.join(fresh, 'search.json'), searchIndex(all, headings));
    const inputs = await searchScript(fresh);
    writeList(fresh, '/docs/');
    rmSync(folder, { recursive: true, force: true });
    renameSync(fresh, folder);
    return inputs;
  } finally {
    rmSync(fresh, { recursive: true, force: true });
  }
}

if (process.argv[1] !== undefined && import.meta.url === pathToFileURL(process.argv[1]).href)
  await buildSite(path.join(root, 'dist/docs'));
