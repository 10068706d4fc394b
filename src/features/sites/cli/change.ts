// The change of a roll-out, as the patch for each site: files, single keys and certificates. References are resolved
// here at the desk, so a patch cannot make a site read its environment or include its files. Only ${site.name} is left
// to the site, so that the change stays right on a card that is cloned.
import { X509Certificate } from 'node:crypto';
import { readdirSync } from 'node:fs';
import path from 'node:path';
import { GatewayError } from '../../../core/base/errors.ts';
import { holdsPrivateKey } from '../../../core/base/net/pem.ts';
import { decodeText } from '../../../core/base/text/user-text.ts';
import { SITE_NAME } from '../../../core/mqtt/site-topics.ts';
import { toNode } from '../../../gateway/config/documents.ts';
import { keptText, leavesOf, readKept } from '../../../gateway/config/keep.ts';
import { keptDigest } from '../../../gateway/config/kept-digest.ts';
import { treeOf } from '../../../gateway/config/load.ts';
import { applyOverrides } from '../../../gateway/config/overrides.ts';
import { ConfigError, isToml, type Problem } from '../../../gateway/config/problem.ts';
import { DEFAULTS, Sink } from '../../../gateway/config/sink.ts';
import {
  type BlockNode,
  blockAt,
  blockNode,
  formatPath,
  isNull,
  type Node,
} from '../../../gateway/config/text/node.ts';
import type { Json, JsonObject } from '../../../tools/admin/admin.ts';
import { cannotRead, usage } from '../../../tools/cli/usage.ts';
import { bytesIn } from './options.ts';

const CERTIFICATE_FILE = /^(.+)\.(?:pem|crt)$/;
const TEXTS_AND_COMMENTS = /"""[\s\S]*?"""|"(?:[^"\\\n]|\\.)*"|(?:#|\/\/).*/g;
const NO_RESET =
  'the null before this block is ignored, so a site keeps its other keys; set each that is to go to null';

export interface ChangeSources {
  /** A part of a configuration, in HOCON or TOML. */
  readonly file?: string;
  readonly set: readonly string[];
  readonly unset: readonly string[];
  /** It takes the place of all kept changes. */
  readonly exact?: boolean;
  /** A folder with NAME.pem for each site, and the key to put it in if not the uplink's. */
  readonly certificates?: string;
  readonly certificateFor?: string;
}

export class SiteChange {
  private readonly sources: ChangeSources;
  /** The file of each site; null unless certificates are sent. */
  private readonly certificates: ReadonlyMap<string, string> | null;

  private constructor(sources: ChangeSources, certificates: SiteChange['certificates']) {
    this.sources = sources;
    this.certificates = certificates;
  }

  /** Throws ConfigError or GatewayError for what is wrong whatever the site. */
  static read(sources: ChangeSources, warnings: Problem[]): SiteChange {
    const { certificates: folder, certificateFor, exact = false } = sources;
    if (exact && (sources.file === undefined || sources.set.length + sources.unset.length > 0 || folder !== undefined))
      throw usage('--exact needs a file, and goes with none of --set, --unset and --certificates');
    if (folder === undefined && certificateFor !== undefined) throw usage('--certificate-for needs --certificates');
    const change = new SiteChange(sources, folder === undefined ? null : certificateFiles(folder));
    if (change.treeWith([], warnings).fields.size + sources.unset.length === 0 && folder === undefined && !exact)
      throw usage('there is nothing to change: give a file with keys, --set, --unset or --certificates');
    return change;
  }

  /** A roll-out of certificates passes by the sites for which there is none. */
  concerns(site: string): boolean {
    return this.certificates?.has(site) ?? true;
  }

  get unset(): readonly string[] {
    return this.sources.unset;
  }

  get isEmpty(): boolean {
    return this.treeWith([], []).fields.size === 0;
  }

  get isExact(): boolean {
    return this.sources.exact === true;
  }

  /** What a site reports whose kept changes are this change and no other. */
  digest(): string {
    const patch = toNode(this.patchFor('', ''), '', 0, new Sink()) as BlockNode;
    // The site reads its values back from a file.
    return keptDigest(readKept('', keptText(patch)));
  }

  /** @param bridge the name of the site's uplink */
  patchFor(site: string, bridge: string): JsonObject {
    const file = this.certificates?.get(site);
    const key = this.sources.certificateFor ?? formatPath(['bridges', 'mqtt', bridge, 'ssl', 'certfile']);
    return jsonOf(this.treeWith(file === undefined ? [] : [`${key}=${certificateIn(file)}`], [])) as JsonObject;
  }

  private treeWith(more: readonly string[], warnings: Problem[]): BlockNode {
    const { file, set } = this.sources;
    const written = file === undefined ? blockNode(DEFAULTS) : readPatch(file, warnings);
    const problems: Problem[] = [];
    const tree = applyOverrides(written, {}, [...set, ...more], process.cwd(), problems);
    // A patch has one value for each key, so it cannot carry both a null and a block.
    for (const { path: keys, node } of leavesOf(tree)) {
      const block = isNull(node) ? blockAt(tree, ...keys) : null;
      if (block !== null) warnings.push({ at: block.at, key: formatPath(keys), message: NO_RESET });
    }
    if (problems.length > 0) throw new ConfigError(problems);
    return tree;
  }
}

/** The desk knows no value of a site but its name. A list with += would silently replace the site's list. */
function readPatch(file: string, warnings: Problem[]): BlockNode {
  const lookup = (name: string): string => {
    if (name === 'site.name') return SITE_NAME;
    throw new GatewayError('CFG-INVALID', `${file}: \${${name}} is not known in a roll-out; only \${site.name} is`);
  };
  const files: string[] = [];
  const tree = treeOf(file, process.cwd(), lookup, files, warnings);
  const appends = (one: string): boolean => decodeText(bytesIn(one)).replaceAll(TEXTS_AND_COMMENTS, '').includes('+=');
  if (!isToml(file) && files.some(appends))
    throw new GatewayError('CFG-INVALID', `${file}: a roll-out replaces a list, so write it in full, without +=`);
  return tree;
}

function certificateFiles(folder: string): Map<string, string> {
  const files = new Map<string, string>();
  try {
    for (const name of readdirSync(folder).sort()) {
      const site = CERTIFICATE_FILE.exec(name)?.[1];
      if (site !== undefined) files.set(site, path.join(folder, name));
    }
  } catch (error) {
    throw cannotRead(folder, error);
  }
  return files;
}

/** The certificate with its chain. The site checks that it fits its key. */
function certificateIn(file: string): string {
  const text = decodeText(bytesIn(file));
  if (holdsPrivateKey(text)) throw new Error(`${file} holds a private key, which the broker must not see`);
  const chain = text.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  if (chain === null) throw new Error(`${file} holds no certificate in PEM form`);
  if (Date.parse(new X509Certificate(chain[0]).validTo) < Date.now()) throw new Error(`${file} has expired`);
  return `${chain.join('\n')}\n`;
}

function jsonOf(node: Node): Json {
  if (node.kind === 'list') return node.items.map((item) => jsonOf(item));
  if (node.kind === 'block')
    return Object.fromEntries([...node.fields].map(([key, { value }]) => [key, jsonOf(value)]));
  // As a number, a password such as 0123 would lose its spelling.
  return typeof node.value === 'number' && String(node.value) !== node.text ? node.text : node.value;
}
