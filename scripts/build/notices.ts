// Lists the third-party code in the build: dist/THIRD-PARTY-NOTICES with the licence of each bundled package, and
// dist/sbom.cdx.json, a software bill of materials. Called by build.ts with the files that went into the bundles, and
// by release/addons.ts and deb.ts with what they install; fails for a package without a licence text. Sources:
// CycloneDX 1.6 (https://cyclonedx.org/docs/1.6/json/), package URLs (https://github.com/package-url/purl-spec).
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

interface Component {
  readonly name: string;
  readonly version: string;
  /** SPDX expression. */
  readonly license: string;
  /** It is Node.js itself, and no npm package. */
  readonly isRuntime?: true;
}

interface Manifest extends Component {
  readonly folder: string;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

export interface BundledPackage extends Component {
  /** Texts of LICENSE, NOTICE and the like, in the order of their names. */
  readonly texts: readonly string[];
}

/** Licences that allow redistribution in a binary. */
const PERMISSIVE = new Set(['MIT', 'ISC', 'BSD-2-Clause', 'BSD-3-Clause', 'Apache-2.0', '0BSD', 'BlueOak-1.0.0']);

const HEAD = 'This build contains the following packages. Each is used under its own licence.\n';
const NOTICES = 'THIRD-PARTY-NOTICES';
const BILL = 'sbom.cdx.json';

/** The folder of the package a bundled file belongs to, or null for a file of this project. */
function packageFolder(file: string): string | null {
  const parts = file.split(/[\\/]/);
  const at = parts.lastIndexOf('node_modules');
  if (at < 0) return null;
  return parts.slice(0, at + (parts[at + 1].startsWith('@') ? 3 : 2)).join('/');
}

/**
 * The packages that `files` (paths below `root`) belong to, by name and version. Throws for one that may not be
 * redistributed.
 */
export function bundledPackages(files: Iterable<string>, root: string): BundledPackage[] {
  const folders = new Set<string>();
  for (const file of files) {
    const folder = packageFolder(file);
    if (folder !== null) folders.add(folder);
  }
  const manifests = [...folders].map((folder) => readManifest(path.join(root, folder)));
  return inOrder(manifests.map((manifest) => packageOf(manifest, manifests)));
}

/** By name and version, and each once. */
function inOrder<T extends Component>(packages: readonly T[]): T[] {
  return [...new Map(packages.map((one) => [purl(one), one])).values()].sort((a, b) =>
    a.name < b.name ? -1 : a.name > b.name ? 1 : a.version < b.version ? -1 : 1,
  );
}

function readManifest(folder: string): Manifest {
  return { ...JSON.parse(readFileSync(path.join(folder, 'package.json'), 'utf8')), folder };
}

function packageOf({ name, version, license, folder }: Manifest, all: readonly Manifest[]): BundledPackage {
  if (!PERMISSIVE.has(license)) throw new Error(`${name}: licence ${String(license)} is not on the permitted list`);
  // An addon for one processor is published without the licence text of the package that it is a part of.
  const whole = all.find((one) => one.optionalDependencies?.[name] === version && one.license === license);
  const own = licenceTexts(folder);
  const texts = own.length === 0 && whole !== undefined ? licenceTexts(whole.folder) : own;
  if (texts.length === 0) throw new Error(`${name}: no licence text`);
  return { name, version, license, texts };
}

function licenceTexts(folder: string): string[] {
  const names = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|copying|notice)/i.test(file))
    .sort();
  const texts = names.map((file) => readFileSync(path.join(folder, file), 'utf8').trim());
  return texts.length > 0 ? texts : [licenceInReadme(folder)].filter((text) => text !== '');
}

/** Some packages have their licence as the last chapter of their README only. */
function licenceInReadme(folder: string): string {
  const readme = readdirSync(folder).find((file) => /^readme/i.test(file));
  const text = readme === undefined ? '' : readFileSync(path.join(folder, readme), 'utf8');
  return text.match(/^#+ *licen[cs]e\b[^\n]*\n([\s\S]*?)(?=^#+ |(?![\s\S]))/im)?.[1].trim() ?? '';
}

/** @param head the text before the first package */
export function noticesText(packages: readonly BundledPackage[], head = HEAD): string {
  const parts = packages.map(
    ({ name, version, license, texts }) => `${name} ${version} (${license})\n\n${texts.join('\n\n')}\n`,
  );
  return [head, ...parts].join(`\n${'-'.repeat(80)}\n`);
}

/** A reproducible CycloneDX document. */
export function billOfMaterials(version: string, packages: readonly Component[]): string {
  const components = packages.map((one) => ({
    type: one.isRuntime ? 'platform' : 'library',
    'bom-ref': purl(one),
    name: one.name,
    version: one.version,
    licenses: [{ license: { id: one.license } }],
    purl: purl(one),
    // Databases of vulnerabilities know Node.js only by this name.
    ...(one.isRuntime ? { cpe: `cpe:2.3:a:nodejs:node.js:${one.version}:*:*:*:*:*:*:*` } : {}),
  }));
  const digest = createHash('sha256')
    .update(JSON.stringify([version, components]))
    .digest('hex');
  const serial = `${digest.slice(0, 8)}-${digest.slice(8, 12)}-4${digest.slice(13, 16)}-8${digest.slice(17, 20)}-${digest.slice(20, 32)}`;
  const root = {
    type: 'application',
    'bom-ref': 'tidegate',
    name: 'tidegate',
    version,
    licenses: [{ license: { id: 'MIT' } }],
  };
  const document = {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    serialNumber: `urn:uuid:${serial}`,
    version: 1,
    metadata: { component: root },
    components,
    dependencies: [{ ref: 'tidegate', dependsOn: components.map((c) => c['bom-ref']) }],
  };
  return `${JSON.stringify(document, null, 2)}\n`;
}

function purl({ name, version, isRuntime }: Component): string {
  return `pkg:${isRuntime ? 'generic' : 'npm'}/${name.replace('@', '%40')}@${version}`;
}

/** Writes both documents into `folder`. */
export function writeNotices(folder: string, version: string, packages: readonly BundledPackage[]): void {
  writeFileSync(path.join(folder, NOTICES), noticesText(packages));
  writeFileSync(path.join(folder, BILL), billOfMaterials(version, packages));
}

/** Writes the documents of the build in `from` into `folder`, with the packages that are installed beside it. */
export function extendNotices(from: string, folder: string, installed: readonly BundledPackage[]): void {
  const { version, packages: bundled } = readBill(from);
  const added = installed.filter((one) => !bundled.some((other) => purl(other) === purl(one)));
  writeFileSync(path.join(folder, NOTICES), noticesText(added, readFileSync(path.join(from, NOTICES), 'utf8')));
  writeFileSync(path.join(folder, BILL), billOfMaterials(version, inOrder([...bundled, ...added])));
}

/** Adds the Node.js that a release brings to the bill of materials in `folder`. Call it after extendNotices(). */
export function addRuntime(folder: string, nodeVersion: string): void {
  const { version, packages } = readBill(folder);
  const node: Component = { name: 'node', version: nodeVersion, license: 'MIT', isRuntime: true };
  writeFileSync(path.join(folder, BILL), billOfMaterials(version, [...packages, node]));
}

function readBill(folder: string): { readonly version: string; readonly packages: Component[] } {
  const { metadata, components } = JSON.parse(readFileSync(path.join(folder, BILL), 'utf8')) as {
    metadata: { component: { version: string } };
    components: { name: string; version: string; licenses: [{ license: { id: string } }] }[];
  };
  const packages = components.map(({ name, version, licenses }) => ({
    name,
    version,
    license: licenses[0].license.id,
  }));
  return { version: metadata.component.version, packages };
}
