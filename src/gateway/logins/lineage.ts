// Recognizes sets of users and listeners across configurations, so that what a client has stored stays its own when a
// file moves, a CA bundle grows or a listener is renamed. Made by chain.ts for each configuration from the one before.
//
// A realm keeps the name that it got first. A configured file continues a known realm if, strongest first:
//   1. it has at least half of the same entries (certificates, or lines with salted hashes or keys);
//   2. it has the same path;
//   3. it serves the same listener, and the known realm's file no longer exists.
// A name that is not in the history is judged in the same way, by the path that it contains.
import { createHash } from 'node:crypto';
import { realpathSync } from 'node:fs';
import type { Identity } from '../../core/auth/auth.ts';
import { orNull } from '../../core/base/errors.ts';
import { isPemText } from '../../core/base/net/pem.ts';
import { readRegularFile } from '../../core/base/system/regular-file.ts';
import { decodeText } from '../../core/base/text/user-text.ts';
import type { KnownListener, KnownRealm, RealmHistory } from './lineage-file.ts';
import type { AuthOptions, ListenerAuthOptions } from './options.ts';

/** The weights of the three kinds of evidence. */
const SAME_ENTRIES = 4;
const SAME_PATH = 2;
const SAME_LISTENER = 1;
/** Entries remembered of each file. */
const SAMPLE = 64;
/** Realms and listeners remembered after they have left the configuration. */
const RETIRED = 256;
/** Other names belong to proxies and to the embedding program. */
const LISTENER_NAME = /^(?:tcp|ssl|ws|wss|unix)(?:\.|$)/;
const REALM_NAME = /^(password_file|certificate) (.+)$/s;
const CERTIFICATE = /-----BEGIN (?:TRUSTED )?CERTIFICATE-----([^-]*)-----END/g;

/** The users of one file as it is now. */
interface Source {
  readonly kind: KnownRealm['kind'];
  readonly file: string;
  /** Digests of all its entries, sorted; none if it cannot be read. */
  readonly marks: ReadonlySet<string>;
  readonly listeners: string[];
  name: string | null;
}

function digest(text: string): string {
  return createHash('sha256').update(text).digest('base64url').slice(0, 16);
}

/** null if the file cannot be read. */
function marksOf(file: string): string[] | null {
  let text = file;
  try {
    if (!isPemText(file)) text = decodeText(readRegularFile(file));
  } catch {
    return null;
  }
  const certificates = [...text.matchAll(CERTIFICATE)].map(([, body]) => body.replace(/\s/g, ''));
  const lines = text.split(/[\r\n]+/).filter((line) => !/^\s*(?:#|$)/.test(line));
  return (certificates.length > 0 ? certificates : lines).map((entry) => digest(entry.trim())).sort();
}

function realPath(file: string): string {
  return orNull(() => realpathSync(file)) ?? file;
}

/** Inline PEM has no path. */
function pathOf(file: string): string {
  return isPemText(file) ? `inline ${digest(file)}` : file;
}

/** The global users first. Listeners share a source if they name one password file, or trust the same authorities. */
function sourcesOf({ passwordFile, listeners }: AuthOptions): Source[] {
  const sources = new Map<string, Source>();
  const sourceOf = (kind: Source['kind'], file: string): Source => {
    const certificates = kind === 'certificate' ? marksOf(file) : null;
    const key = `${kind} ${certificates?.join() ?? (file === '' ? '' : realPath(file))}`;
    let source = sources.get(key);
    if (source === undefined) {
      source = { kind, file: pathOf(file), marks: new Set(certificates ?? marksOf(file)), listeners: [], name: null };
      sources.set(key, source);
    }
    return source;
  };
  const global = sourceOf('password_file', passwordFile ?? '');
  global.name = '';
  for (const [name, own] of listeners) {
    if (own.identity) sourceOf('certificate', own.authority ?? '').listeners.push(name);
    else (own.passwordFile ? sourceOf('password_file', own.passwordFile) : global).listeners.push(name);
  }
  return [...sources.values()];
}

/** How surely `source` continues `known`; 0 if it does not. */
function likeness(source: Source, known: KnownRealm, sameListener: boolean): number {
  if (source.kind !== known.kind) return 0;
  const samePath = source.file === known.file ? SAME_PATH : 0;
  const shared = known.marks.filter((mark) => source.marks.has(mark)).length;
  const fewer = Math.min(known.marks.length, source.marks.size);
  if (shared > 0 && 2 * shared >= fewer)
    return SAME_ENTRIES + samePath + shared / Math.max(known.marks.length, source.marks.size);
  if (samePath > 0) return samePath;
  // The global users are more than their file: tokens, a directory, anonymous clients.
  if (known.name === '' || source.name === '' || known.file === '') return 0;
  return sameListener && marksOf(known.file) === null ? SAME_LISTENER : 0;
}

/** Port 0 names no address. */
function sameAddress({ bind }: KnownListener, own: ListenerAuthOptions): boolean {
  return bind !== '' && bind === own.bind && !/:0(?:\/|$)/.test(bind);
}

export class Lineage {
  /** What to pass to the next Lineage. */
  readonly history: RealmHistory;
  private readonly sources: readonly Source[];
  /** The configured listeners, and those that are gone. */
  private readonly listeners = new Map<string, KnownListener>();
  private readonly configured: AuthOptions['listeners'];
  /** Realms that only stored data names, as their files are now. */
  private readonly unrecorded = new Map<string, KnownRealm | null>();

  /** Reads the files that the options name. Never throws. */
  constructor(options: AuthOptions, before: RealmHistory) {
    this.configured = options.listeners;
    this.sources = sourcesOf(options);
    for (const listener of before.listeners) this.listeners.set(listener.name, listener);
    const gone = before.listeners.filter(({ name }) => !options.listeners.has(name));
    const added = [...options.listeners].filter(([name]) => this.listeners.get(name)?.successor !== name);
    const successors = new Map<string, string>();
    for (const old of gone) {
      const found = added.find(([, own]) => old.successor === old.name && sameAddress(old, own));
      if (found !== undefined) successors.set(old.name, found[0]);
    }
    const served = (source: Source, realm: string): boolean =>
      before.listeners.some(
        (old) => old.realm === realm && source.listeners.includes(successors.get(old.name) ?? old.name),
      );
    this.nameSources(before.realms, served);
    for (const [name, own] of options.listeners) {
      const source = this.sourceOf(name);
      const realm = source.name ?? '';
      const earlier = before.listeners.filter((old) => (successors.get(old.name) ?? old.name) === name);
      const moved = new Map(earlier.flatMap((old) => old.moved));
      for (const known of before.realms) {
        if (known.name === realm || !earlier.some((old) => old.realm === known.name)) continue;
        // If the realm lives on elsewhere, a path says nothing: the files may have swapped places.
        const livesOn = this.sources.some((other) => other.name === known.name);
        if (likeness(source, known, true) < (livesOn ? SAME_ENTRIES : SAME_LISTENER)) continue;
        for (const [from, to] of moved) if (to === known.name) moved.set(from, realm);
        moved.set(known.name, realm);
      }
      const { bind = '', mountPoint = '', aclFile = null } = own;
      this.listeners.delete(name);
      this.listeners.set(name, { name, successor: name, realm, moved: [...moved], bind, mountPoint, aclFile });
    }
    for (const old of gone) {
      const next = old.successor === null ? null : (successors.get(old.successor) ?? old.successor);
      const successor = next !== null && options.listeners.has(next) ? next : this.twinOf(old, added);
      this.listeners.set(old.name, { ...old, successor });
    }
    const realms = this.sources.map(({ name, kind, file, marks }) => ({
      name: name ?? '',
      kind,
      file,
      marks: [...marks].slice(0, SAMPLE),
    }));
    const retired = before.realms.filter((old) => !realms.some(({ name }) => name === old.name));
    this.history = {
      realms: [...realms, ...retired.slice(0, RETIRED)],
      listeners: [...this.listeners.values()].slice(-options.listeners.size - RETIRED),
    };
  }

  /** The name of a configured listener's realm. */
  realmOf(listener: string): string {
    return this.sourceOf(listener).name ?? '';
  }

  /** The configured listener that has replaced this one; the same name if none has. */
  successorOf(listener: string): string {
    return this.listeners.get(listener)?.successor ?? listener;
  }

  /** The identity with the present names of its listener and realm; the same object if they have not changed. */
  current(identity: Identity): Identity {
    if (identity.internal || identity.partial === true) return identity;
    const stored = identity.realm ?? '';
    let listener = this.successorOf(identity.listener);
    const known = this.listeners.get(listener);
    if (listener === identity.listener && known?.realm === stored) return identity;
    const realm = this.realmNow(stored, listener);
    if (known === undefined) listener = this.standIn(listener, realm) ?? listener;
    return listener === identity.listener && realm === stored ? identity : { ...identity, listener, realm };
  }

  /** Whether the topics of this current() identity may have had a mount point that no listener applies any more. */
  hasLostMountPoint({ listener, realm }: Identity): boolean {
    if (this.configured.has(listener) || !LISTENER_NAME.test(listener)) return false;
    const known = this.listeners.get(listener);
    return (known === undefined ? this.listenersOf(realm ?? '') : [known]).some(({ mountPoint }) => mountPoint !== '');
  }

  private sourceOf(listener: string): Source {
    return this.sources.find(({ listeners }) => listeners.includes(listener)) ?? this.sources[0];
  }

  private listenersOf(realm: string): KnownListener[] {
    return [...this.listeners.values()].filter((one) => one.successor === one.name && one.realm === realm);
  }

  /** Gives each known name to the source that is most like it, and new names to the others. */
  private nameSources(known: readonly KnownRealm[], served: (source: Source, realm: string) => boolean): void {
    const pairs = this.sources.flatMap((source) =>
      known.map((realm) => {
        const same = served(source, realm.name);
        // Between files that are equally alike, the listener decides.
        return { source, name: realm.name, score: likeness(source, realm, same), same };
      }),
    );
    const taken = new Set(['']);
    for (const { source, name, score } of pairs.sort((a, b) => b.score - a.score || +b.same - +a.same)) {
      if (score === 0 || source.name !== null || taken.has(name)) continue;
      source.name = name;
      taken.add(name);
    }
    for (const { name } of known) taken.add(name);
    for (const source of this.sources) {
      if (source.name !== null) continue;
      const plain = `${source.kind} ${source.file}`.trimEnd();
      source.name = plain;
      for (let n = 2; taken.has(source.name); n++) source.name = `${plain} (${n})`;
      taken.add(source.name);
    }
  }

  /** A listener that treats clients as `old` did: same users, mount point and rights. */
  private twinOf(old: KnownListener, added: readonly (readonly [string, unknown])[]): string | null {
    const isNew = ({ name }: KnownListener): boolean => added.some(([other]) => other === name);
    const alike = this.listenersOf(old.realm).filter(
      (one) => this.configured.has(one.name) && one.mountPoint === old.mountPoint,
    );
    // An ACL file that no longer exists has moved along with the renaming.
    const aclMoved = old.aclFile !== null && marksOf(old.aclFile) === null;
    const twins = alike.filter(
      (one) => one.aclFile === old.aclFile || (aclMoved && isNew(one) && one.aclFile !== null),
    );
    return (twins.find(isNew) ?? (old.mountPoint === '' ? undefined : twins[0]))?.name ?? null;
  }

  private realmNow(stored: string, listener: string): string {
    const known = this.listeners.get(listener);
    if (known?.moved.some(([from, to]) => from === stored && to === known.realm)) return known.realm;
    if (this.history.realms.some(({ name }) => name === stored)) return stored;
    const realm = this.unrecordedRealm(stored);
    if (realm === null) return stored;
    const own = this.configured.has(listener);
    const alike = this.sources.filter((source) => likeness(source, realm, false) > 0);
    const served = alike.find((source) => source.listeners.includes(listener));
    if (served !== undefined || alike.length === 1) return (served ?? alike[0]).name ?? stored;
    if (alike.length > 0 || realm.marks.length > 0) return stored;
    // Its file is gone: it is the one of its listener, or the only one of its kind.
    const candidates = own ? [this.sourceOf(listener)] : this.sources;
    const fitting = candidates.filter(({ kind, name }) => kind === realm.kind && name !== '');
    return fitting.length === 1 ? (fitting[0].name ?? stored) : stored;
  }

  private unrecordedRealm(name: string): KnownRealm | null {
    let realm = this.unrecorded.get(name);
    if (realm === undefined) {
      const [, kind, file] = REALM_NAME.exec(name) ?? [];
      const isKind = kind === 'password_file' || kind === 'certificate';
      realm = isKind ? { name, kind, file: pathOf(file), marks: marksOf(file)?.slice(0, SAMPLE) ?? [] } : null;
      this.unrecorded.set(name, realm);
    }
    return realm;
  }

  /** For a listener that is not in the history: one of its realm, if they all treat clients alike. */
  private standIn(listener: string, realm: string): string | null {
    if (!LISTENER_NAME.test(listener)) return null;
    const [first, ...others] = this.listenersOf(realm);
    if (first === undefined || first.mountPoint === '') return null;
    return others.every((one) => one.mountPoint === first.mountPoint && one.aclFile === first.aclFile)
      ? first.name
      : null;
  }
}
