// Loads a configuration: finds, parses and checks the files and builds the frozen Config. The environment and --set
// override the file and its tidegate.d. Reads only the configuration file, tidegate.d next to it, their includes and
// files named by TIDEGATE__..._FILE. Bounds: MAX_FILE_BYTES for the file and all includes; includes must be under the
// main file's folder.

import { closeSync, existsSync, openSync, realpathSync } from 'node:fs';
import { dirname, extname, isAbsolute, join, resolve, sep } from 'node:path';
import { GatewayError } from '../../core/base/errors.ts';
import { readBounded } from '../../core/base/system/regular-file.ts';
import { decodeFile, plainLines, type Syntax, TextError } from '../../core/base/text/user-text.ts';
import { ANY_SITE, asAnySite, withNameLeftOpen, withSiteName } from '../../features/sites/keys/site-name.ts';
import { buildConfig } from './build/build.ts';
import type { Config, Loaded, LoadOptions, Tree } from './config.ts';
import { dropInNames, FOLDER, rawLeaves, rawOf, removeRaw, unreadFiles, withoutOrphans } from './drop-ins.ts';
import { checkEffects } from './effects.ts';
import { refuseForeign } from './foreign.ts';
import { parsedAt } from './guards.ts';
import { loginLeftovers } from './kept-logins.ts';
import { spellOutMinutes } from './kept-minutes.ts';
import { bypassWarnings, lockOutcome } from './lock-outcome.ts';
import { type KeptLeaf, type KeptSides, lockPath, meets, rulingsOn } from './locks.ts';
import { misplacedKeys } from './misplaced.ts';
import { type Pass, withOrWithoutCommas } from './nanomq/commas.ts';
import { applyNanomqEnvironment, nanomqFile, type Variables } from './nanomq/environment.ts';
import { adaptNanomq } from './nanomq/nanomq.ts';
import { refusedRules, withoutBlocks } from './nanomq/refused-rules.ts';
import { withNamedUsers } from './nanomq/user-list.ts';
import { overriddenWarnings } from './overridden.ts';
import { applyOverrides } from './overrides.ts';
import {
  ConfigError,
  fileError,
  KEPT_NAME,
  type Position,
  type Problem,
  syntaxError,
  unlessInvalid,
} from './problem.ts';
import { resetWarnings, withResetHint } from './resets.ts';
import { type CheckedRoot, ROOT } from './schema/schema.ts';
import { DEFAULTS, Sink } from './sink.ts';
import { DiskSnapshot } from './snapshot.ts';
import { withoutIncomplete } from './switched-off.ts';
import { Assembly } from './text/assembly.ts';
import { type IncludeSource, parseHocon } from './text/hocon.ts';
import { lostRules } from './text/lost-rules.ts';
import {
  type BlockNode,
  blockAt,
  blockNode,
  isNull,
  MAX_FILE_BYTES,
  nodeAt,
  textAt,
  textNode,
  withNode,
} from './text/node.ts';
import { layOver, type RawBlock } from './text/raw.ts';
import { type EnvLookup, resolveTree } from './text/resolve.ts';
import { parseToml } from './text/toml.ts';
import { checkVariables } from './variables.ts';

/** Tried in this order when no file is named. */
const PLACES = ['./tidegate.conf', './tidegate.toml', '/etc/tidegate/tidegate.conf', '/etc/tidegate/tidegate.toml'];

/**
 * Reads defaults, file, environment and `--set`, in this order. Throws ConfigError (problem.ts; a GatewayError
 * CFG-INVALID) with every problem found, CFG-READ when the file cannot be read.
 */
export function loadConfig(options: LoadOptions): Loaded {
  // One change asks for the same configuration several times, and a load with many rules takes long.
  const { snapshot, ...inputs } = options;
  return snapshot?.derive(JSON.stringify(inputs), () => loadUncached(options)) ?? loadUncached(options);
}

function loadUncached(options: LoadOptions): Loaded {
  const { loaded } = loadWithSource(options);
  return loaded.config.site === null ? loaded : { ...loaded, common: commonTree(options, loaded) };
}

function commonTree(options: LoadOptions, { config, snapshot }: Loaded): Tree | undefined {
  const forAny = asAnySite({ ...options, snapshot }, config.site?.name ?? '');
  try {
    const other = forAny && loadWithSource(forAny).loaded;
    return other?.config.site?.name === ANY_SITE ? other.masked : undefined;
  } catch {
    // The files may be valid only under this name.
    return undefined;
  }
}

/** Like loadConfig, and also returns what was written, with its positions. A running gateway keeps only its bridges. */
export function loadWithSource(options: LoadOptions): { loaded: Loaded; source: BlockNode } {
  const { snapshot = new DiskSnapshot() } = options;
  const { env = {} } = options;
  const assembly = new Assembly();
  const { tree, main, files, referred, lookup, sink, locked } = assemble(options, snapshot, assembly);
  const { root, config } = checkTree(tree, env, sink, lookup);
  checkVariables(env, referred, tree, (config.httpServer?.users.length ?? 0) > 0, sink);
  if (sink.problems.length > 0) throw new ConfigError(sink.problems);
  const losses = resetWarnings(tree, assembly, (other) => assemble(options, snapshot, other).tree);
  const loaded = {
    config,
    warnings: [...losses, ...sorted([...sink.warnings, ...sink.needlessLine()]), ...sink.rest()],
    file: main,
    files,
    variables: [...referred].filter((name) => own(env, name) !== undefined),
    snapshot,
    ...locked,
    tree: ROOT.show(root, false) as Tree,
    masked: ROOT.show(root, true) as Tree,
    writtenBridges: nodeAt(tree, ['bridges']),
  };
  return { loaded, source: tree };
}

/** What the files, the environment and `--set` say, whether or not it is valid. Throws if they cannot be parsed. */
export function uncheckedTree(options: LoadOptions): BlockNode {
  return assemble(options, options.snapshot ?? new DiskSnapshot(), new Assembly()).tree;
}

/** The main file as it is named or found; null if there is none. Throws CFG-READ if one cannot be read. */
export function mainFileOf(options: LoadOptions, snapshot = new DiskSnapshot()): string | null {
  const { file, env = {}, cwd = process.cwd(), nanomqDefaults } = options;
  return file ?? (nanomqDefaults ? nanomqFile(env) : undefined) ?? snapshot.once('main', () => findFile(cwd));
}

/** What the files, the environment and `--set` say together, before it is checked. */
interface Assembled {
  readonly tree: BlockNode;
  readonly main: string | null;
  readonly files: string[];
  /** The variables that `lookup` has been asked for. */
  readonly referred: ReadonlySet<string>;
  readonly lookup: EnvLookup;
  readonly sink: Sink;
  readonly locked: Pick<Loaded, 'lockedOut' | 'keptKeys'>;
}

function assemble(options: LoadOptions, snapshot: DiskSnapshot, assembly: Assembly): Assembled {
  const { env = {}, set = [], cwd = process.cwd(), nanomqDefaults = false } = options;
  const files: string[] = [];
  const sink = new Sink();
  if (options.isStored) sink.isStored = ({ line }) => line > 0;
  const source = options.text ?? mainFileOf(options, snapshot);
  const main = typeof source === 'string' ? source : null;
  const complete: Completion = (written, notes) => {
    const withVariables = applyNanomqEnvironment(written, env, nanomqDefaults, notes);
    return adaptNanomq(applyOverrides(withVariables, env, set, cwd, notes.problems, snapshot), notes, nanomqDefaults);
  };
  const referred = new Set<string>();
  const lookup: EnvLookup = (name) => {
    referred.add(name);
    return own(env, name);
  };
  const how = { ...options, cwd, env, snapshot, nanomqDefaults, complete, assembly, lookup };
  const {
    tree: written,
    shut = [],
    ...locked
  }: WrittenTree = source === null
    ? { tree: blockNode(DEFAULTS) }
    : readMain(source, how, { files, warnings: sink.warnings });
  const tree = shut.reduce((all, path) => withNode(all, path, textNode('false', DEFAULTS)), complete(written, sink));
  return { tree, main, files, referred, lookup, sink, locked };
}

export interface CheckedTree {
  readonly root: CheckedRoot;
  readonly config: Config;
  /** The translated rules and tables that have been left out. */
  readonly skipped: readonly (readonly string[])[];
}

/**
 * Builds a Config from a tree in this gateway's format, running all checks; warnings go to the sink. Throws ConfigError
 * with every problem found.
 */
export function checkTree(
  tree: BlockNode,
  env: Variables,
  sink: Sink,
  lookup: EnvLookup = (name) => own(env, name),
): CheckedTree {
  const rewind = sink.mark();
  sink.hasVariable = (name) => own(env, name) !== undefined;
  misplacedKeys(ROOT, tree, sink);
  const root = ROOT.read(withListeners(withSiteName(tree)), '', sink);
  if (sink.problems.length === 0 && root !== undefined) {
    const config = buildConfig(root, (name) => lookup(name) !== undefined, sink);
    checkEffects(ROOT, root, sink);
    if (sink.problems.length === 0) return { root, config, skipped: [] };
  }
  const refused = refusedRules(tree, sink.problems);
  if (refused.paths.length > 0) {
    rewind();
    for (const { at, key, message } of refused.warnings) sink.warn(at, key, message);
    const rest = checkTree(withoutBlocks(tree, refused.paths), env, sink, lookup);
    return { ...rest, skipped: [...refused.paths, ...rest.skipped] };
  }
  const pruned = withoutIncomplete(ROOT, tree, sink.problems);
  const problems = sink.problems.filter((problem) => !pruned.excused.has(problem));
  if (problems.length > 0 || pruned.excused.size === 0)
    throw new ConfigError([...sorted(problems).map((problem) => withResetHint(problem, tree)), ...sink.rest()]);
  rewind();
  for (const { at, key, message } of pruned.warnings) sink.warn(at, key, message, { incomplete: true });
  return checkTree(pruned.tree, env, sink, lookup);
}

type Source = string | { readonly text: string; readonly dialect: 'hocon' | 'toml' };

type Path = readonly string[];

/** Adds the environment and `--set` to what the files say, and rewrites NanoMQ's notation. */
type Completion = (written: BlockNode, sink: Sink) => BlockNode;

type ReadOptions = LoadOptions &
  Required<Pick<LoadOptions, 'cwd' | 'env' | 'snapshot' | 'nanomqDefaults'>> & {
    readonly complete: Completion;
    readonly assembly: Assembly;
    readonly lookup: EnvLookup;
  };

interface WrittenTree extends Pick<Loaded, 'lockedOut' | 'keptKeys'> {
  readonly tree: BlockNode;
  /** The flags that a lock switches off. */
  readonly shut?: readonly Path[];
}

/** Earlier warnings are reported with the first error: a value cut short by a comment is often the cause. */
function readMain(main: Source, options: ReadOptions, into: Omit<Pass, 'commas'>): WrittenTree {
  const { cwd, lookup, kept, snapshot, nanomqDefaults, assembly } = options;
  try {
    const read = (text: string | undefined, onKept: (raw: RawBlock) => void, notes: typeof into): BlockNode =>
      withOrWithoutCommas(nameOf(main), nanomqDefaults, notes, (pass) =>
        typeof main === 'string'
          ? wholeTree(main, cwd, lookup, pass, text, snapshot, onKept, assembly.again())
          : oneTree(main, cwd, lookup, pass, assembly.again()),
      );
    let leaves: KeptLeaf[] = [];
    const tree = read(
      kept,
      (raw) => {
        leaves = rawLeaves(raw);
      },
      into,
    );
    if (leaves.length === 0) return { tree };
    const without = (paths: readonly Path[] | 'all'): BlockNode => {
      const leaveOut = (raw: RawBlock): void => {
        if (paths !== 'all') for (const path of paths) removeRaw(raw, path);
      };
      return paths.length === 0 ? tree : read(paths === 'all' ? '' : kept, leaveOut, { files: [], warnings: [] });
    };
    const idle = loginLeftovers(leaves, () => unlessInvalid(() => options.complete(without('all'), new Sink())));
    const active = leaves.filter(({ path }) => !idle.includes(path));
    return settleKept(
      active,
      (paths) => without(paths === 'all' ? paths : [...paths, ...idle]),
      options,
      into.warnings,
    );
  } catch (error) {
    if (error instanceof ConfigError) throw new ConfigError([...error.problems, ...into.warnings]);
    throw error;
  }
}

/**
 * Applies the locks to the kept changes, and warns where those and the files disagree.
 * @param without reads the files again, without some of the kept keys
 */
function settleKept(
  leaves: readonly KeptLeaf[],
  without: (paths: readonly Path[] | 'all') => BlockNode,
  { complete, env }: ReadOptions,
  warnings: Problem[],
): WrittenTree {
  const whole = without([]);
  const locks = locksIn(whole);
  const completed = (tree: BlockNode): BlockNode => withListeners(withSiteName(complete(tree, new Sink())));
  // A file may refer to a kept value. That is an error only if a lock needs to know what the files say alone.
  const isLocked = leaves.some(({ path }) => locks.some((lock) => meets(lock, path)));
  const files = isLocked ? without('all') : (unlessInvalid(() => without('all')) ?? whole);
  const sides: KeptSides = { files: completed(files), kept: completed(whole) };
  const rulings = rulingsOn(leaves, locks, sides);
  const judged = new Set(rulings.flatMap((ruling) => ruling.leaves));
  const unlocked = leaves.filter((leaf) => !judged.has(leaf));
  warnings.push(...overriddenWarnings(unlocked, sides), ...bypassWarnings(unlocked, locks));
  const keptKeys = unlocked.map(({ path, node }) => ({
    path,
    isReset: isNull(node),
    isInFiles: nodeAt(files, path) !== undefined,
    hidden: parsedAt(sides.files, path),
  }));
  if (rulings.length === 0) return { tree: whole, keptKeys };
  const build = (paths: readonly Path[]): Config | null =>
    unlessInvalid(() => checkTree(complete(without(paths), new Sink()), env, new Sink()).config);
  const { ignored, shut, warnings: found } = lockOutcome(rulings, build);
  warnings.push(...found);
  return { tree: without(ignored), shut, lockedOut: ignored, keptKeys };
}

function locksIn(tree: BlockNode): (readonly string[])[] {
  const locked = nodeAt(tree, ['remote_changes', 'locked']);
  const patterns = locked?.kind === 'list' ? locked.items : [locked];
  return patterns.flatMap((node) => (node?.kind === 'scalar' ? [lockPath(node.text)] : []));
}

function nameOf(source: Source): string {
  if (typeof source === 'string') return source;
  // Advice goes by the ending of the name.
  return source.dialect === 'toml' ? 'text.toml' : 'text';
}

/**
 * The tree of a file, or of a text without includes, with references resolved but no defaults or overrides. `files`
 * collects the paths read. Throws ConfigError, and CFG-READ when the file cannot be read.
 */
export function treeOf(source: Source, cwd: string, env: EnvLookup, files: string[], warnings: Problem[]): BlockNode {
  return withOrWithoutCommas(nameOf(source), false, { files, warnings }, (pass) => oneTree(source, cwd, env, pass));
}

function oneTree(
  source: Source,
  cwd: string,
  env: EnvLookup,
  { files, warnings, commas }: Pass,
  assembly = new Assembly(),
): BlockNode {
  const file = nameOf(source);
  const path = resolve(cwd, file);
  const reader = new Reader(path, file, files);
  const text = typeof source === 'string' ? reader.main() : plainLines(source.text);
  const dialect = typeof source === 'string' ? extname(path).toLowerCase().slice(1) : source.dialect;
  if (dialect === 'toml') return parseToml(text, file);
  const root = withNamedUsers(parseHocon(text, path, reader, warnings, commas, assembly), warnings);
  return resolveTree(root, env, assembly);
}

/**
 * The tree of the main file plus every tidegate.d/*.conf next to it, in name order, as if included at its end.
 * @param kept replaces tidegate.d/50-console.conf; "" = as if that file did not exist
 * @param onKept may change what that file says, before it is laid over the others
 */
function wholeTree(
  file: string,
  cwd: string,
  env: EnvLookup,
  { files, warnings, commas }: Pass,
  kept: string | undefined,
  snapshot: DiskSnapshot,
  onKept: (raw: RawBlock) => void,
  assembly: Assembly,
): BlockNode {
  const path = resolve(cwd, file);
  const reader = new Reader(path, file, files, snapshot);
  const text = reader.main();
  const isToml = extname(path).toLowerCase() === '.toml';
  if (!isToml) refuseForeign(text, file);
  const folder = join(dirname(path), FOLDER);
  const names = dropInNames(folder, kept, snapshot);
  warnings.push(...unreadFiles(path, snapshot));
  if (isToml && names.length === 0) return parseToml(text, file);
  const root = isToml
    ? rawOf(parseToml(text, file, assembly))
    : withNamedUsers(parseHocon(text, path, reader, warnings, commas, assembly), warnings);
  for (const name of names) {
    const dropIn = join(folder, name);
    const written = name === KEPT_NAME && kept !== undefined ? reader.given(dropIn, kept) : reader.dropIn(dropIn);
    const open = name === KEPT_NAME ? withNameLeftOpen(written) : written;
    const raw = parseHocon(open, dropIn, reader, warnings, undefined, assembly);
    if (name === KEPT_NAME) spellOutMinutes(raw, dropIn, snapshot, warnings);
    if (name === KEPT_NAME) onKept(raw);
    else for (const warning of lostRules(root, raw, assembly)) warnings.push(warning);
    layOver(root, raw, assembly);
  }
  return withoutOrphans(resolveTree(root, env, assembly), warnings);
}

/** Decodes a file within the size limit. Throws like treeOf(). */
export function readText(file: string, cwd: string, syntax?: Syntax): string {
  return new Reader(resolve(cwd, file), file, []).main(syntax);
}

function own(env: Variables, name: string): string | undefined {
  return Object.hasOwn(env, name) ? env[name] : undefined;
}

function findFile(cwd: string): string | null {
  for (const place of PLACES) {
    const file = isAbsolute(place) ? place : join(cwd, place);
    try {
      closeSync(openSync(file, 'r'));
      return place;
    } catch (error) {
      // Skip only missing files: an unreadable one must not fall back to another.
      const code = (error as NodeJS.ErrnoException).code;
      if (code !== 'ENOENT' && code !== 'ENOTDIR')
        throw new GatewayError('CFG-READ', `${file}: ${fileError(error)}`, error);
    }
  }
  return null;
}

/**
 * Without a listeners block, MQTT is on 127.0.0.1:1883; beside proxies, only if a `default` or a route's `upstream` is
 * the local broker. Counting `map` and `split` too would open a port that released configurations do not have.
 */
function withListeners(tree: BlockNode): BlockNode {
  if (tree.fields.has('listeners') || (tree.fields.has('proxy') && !mentionsLocal(tree))) return tree;
  return withNode(tree, ['listeners', 'tcp'], blockNode(DEFAULTS));
}

function mentionsLocal(tree: BlockNode): boolean {
  return [...(blockAt(tree, 'proxy')?.fields.values() ?? [])].some(({ value: proxy }) => {
    const routes = nodeAt(proxy, ['routes']);
    const targets = routes?.kind === 'list' ? routes.items.map((route) => textAt(route, 'upstream')) : [];
    return [textAt(proxy, 'default'), ...targets].includes('local');
  });
}

function sorted(problems: readonly Problem[]): Problem[] {
  const order = (a: Position, b: Position) => a.line - b.line || a.column - b.column;
  return [...problems].sort((a, b) => (a.at.file === b.at.file ? order(a.at, b.at) : 0));
}

/** Opens the main file and what it includes. */
class Reader implements IncludeSource {
  private readonly path: string;
  private readonly name: string;
  private readonly files: string[];
  private readonly snapshot: DiskSnapshot;
  private folder = '';
  private bytesLeft = MAX_FILE_BYTES;

  constructor(path: string, name: string, files: string[], snapshot = new DiskSnapshot()) {
    this.snapshot = snapshot;
    this.path = path;
    this.name = name;
    this.files = files;
  }

  main(syntax: Syntax = extname(this.path).toLowerCase() === '.toml' ? 'toml' : 'hocon'): string {
    try {
      this.folder = this.real(dirname(this.path));
      return this.text(this.path, syntax);
    } catch (error) {
      if (error instanceof ConfigError) throw error;
      throw new GatewayError('CFG-READ', `${this.name}: ${fileError(error)}`, error);
    }
  }

  open(path: string, at: Position, key: string): string | null {
    try {
      const real = this.real(path);
      if (!this.isBelow(real)) throw this.outside(at, key);
      return this.text(path, 'hocon');
    } catch (error) {
      if (error instanceof ConfigError) throw error;
      const code = (error as NodeJS.ErrnoException).code;
      if (code !== 'ENOENT' && code !== 'ENOTDIR') throw new ConfigError([{ at, key, message: fileError(error) }]);
      if (!this.isBelow(path) && !path.startsWith(dirname(this.path) + sep)) throw this.outside(at, key);
      return null;
    }
  }

  /** The text of a file of tidegate.d. */
  dropIn(path: string): string {
    const at = { file: path, line: 1, column: 1 };
    const text = this.open(path, at, 'syntax');
    // It existed when the folder was listed: do not apply a configuration without it.
    if (text === null) throw syntaxError(at, 'the file is gone');
    return text;
  }

  /** Text that replaces a file; counts towards the size limit. */
  given(path: string, text: string): string {
    // The text may come from an edit of the file that cannot be decoded. Then this throws, so that it is not rewritten.
    if (text.includes('\ufffd') && existsSync(path)) readText(path, '/');
    this.bytesLeft -= Buffer.byteLength(text);
    if (this.bytesLeft < 0) throw tooLarge(path);
    return plainLines(text);
  }

  show(path: string): string {
    return path === this.path ? this.name : path;
  }

  private text(path: string, syntax: Syntax): string {
    try {
      return decodeFile(this.read(path), syntax);
    } catch (error) {
      if (!(error instanceof TextError)) throw error;
      throw syntaxError({ file: this.show(path), line: error.line, column: error.column }, error.reason);
    }
  }

  private real(path: string): string {
    return this.snapshot.once(`real ${path}`, () => realpathSync(path));
  }

  private isBelow(path: string): boolean {
    return path.startsWith(this.folder.endsWith(sep) ? this.folder : this.folder + sep);
  }

  private outside(at: Position, key: string): ConfigError {
    const message =
      `only files below ${this.folder}, the folder of the main file, ` +
      'can be included: move the file there, or write its content in its place';
    return new ConfigError([{ at, key, message }]);
  }

  private read(path: string): Buffer {
    const { bytesLeft } = this;
    const bytes = this.snapshot.once(path, () => readBounded(path, bytesLeft));
    if (bytes === null || bytes.length > bytesLeft) throw tooLarge(this.show(path));
    this.bytesLeft -= bytes.length;
    this.files.push(path);
    return bytes;
  }
}

function tooLarge(file: string): ConfigError {
  const message = `larger than ${MAX_FILE_BYTES / 1024 / 1024} MB, with what it includes`;
  return syntaxError({ file, line: 1, column: 1 }, message);
}
