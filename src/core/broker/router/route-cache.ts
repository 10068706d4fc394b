// A cache of routes by topic. Bounded in count and memory, since a topic may have thousands of targets; cleared
// entirely when full. Used by routes.ts, which compares versions to decide whether a route is valid. sweep() empties
// stale routes, so that remaining references to them do not keep ended sessions in memory.
import { ENTRY_BYTES, OBJECT_BYTES } from '../../base/flow/ledger.ts';
import type { Route } from './router.ts';

/** Uncached routes that are swept in one round of the event loop. */
const SWEPT_ROUTES = 20_000;
/** The limit on the memory of cached routes. */
const ROUTE_BYTES = 16 * 1024 * 1024;
/** Longer topics are not cached: a client could exhaust memory with 20,000 topics of 64 KB. */
const LONG_CHARACTERS = 256;
/** Memory of a route with its lists, and of one subscription identifier. */
const BASE_BYTES = 2 * OBJECT_BYTES + ENTRY_BYTES + 64;
const IDENTIFIER_BYTES = 8;

function weightOf({ topic, targets, groups }: Route): number {
  let bytes = BASE_BYTES + topic.length + OBJECT_BYTES * (targets.length + 2 * groups.length);
  for (const target of targets) bytes += IDENTIFIER_BYTES * (target.subscriptionIdentifiers?.length ?? 0);
  return bytes;
}

/** The router's mutable form of a Route. */
export interface FoundRoute extends Route {
  version: number;
  targets: Route['targets'];
  groups: Route['groups'];
}

const NOBODY = Object.freeze([]);
/** No router has this version. */
const STALE = 0;

export class RouteCache {
  /** Memory of all routes. */
  bytes = 0;
  private routes = new Map<string, FoundRoute>();
  /** Uncached routes that callers may still hold. */
  private loose: WeakRef<FoundRoute>[] = [];
  private sweptVersion = 0;
  private readonly maxRoutes: number;
  private readonly onCleared: () => void;

  /** @param onCleared notifies other caches to drop their routes too */
  constructor(maxRoutes: number, onCleared: () => void) {
    this.maxRoutes = maxRoutes;
    this.onCleared = onCleared;
  }

  get(topic: string): Route | undefined {
    return this.routes.get(topic);
  }

  set(topic: string, route: FoundRoute): void {
    if (topic.length > LONG_CHARACTERS) {
      this.loose.push(new WeakRef(route));
      return;
    }
    const bytes = weightOf(route);
    const before = this.routes.get(topic);
    if (before !== undefined) {
      this.bytes -= weightOf(before);
      this.routes.delete(topic);
      empty(before);
    } else if (this.routes.size >= this.maxRoutes) this.clear();
    if (this.bytes + bytes > ROUTE_BYTES) this.clear();
    if (bytes > ROUTE_BYTES) {
      this.loose.push(new WeakRef(route));
      return;
    }
    this.routes.set(topic, route);
    this.bytes += bytes;
  }

  /** Empties and removes stale routes. O(routes) after a change, otherwise O(uncached routes). */
  sweep(version: number): void {
    const { loose } = this;
    this.loose = [];
    this.sweepLoose(loose, version);
    if (this.sweptVersion === version) return;
    this.sweptVersion = version;
    for (const [topic, route] of this.routes) {
      if (route.version === version) continue;
      this.bytes -= weightOf(route);
      this.routes.delete(topic);
      empty(route);
    }
  }

  /** A stream of new topics leaves these by the million, so each round of the event loop takes a part. */
  private sweepLoose(loose: WeakRef<FoundRoute>[], version: number): void {
    for (const reference of loose.splice(-SWEPT_ROUTES)) {
      const route = reference.deref();
      if (route?.version === version) this.loose.push(reference);
      else if (route !== undefined) empty(route);
    }
    if (loose.length > 0) setImmediate(() => this.sweepLoose(loose, version));
  }

  private clear(): void {
    const retired = this.routes;
    // A run may be using one of them until this turn ends. After that, its version marks it as stale.
    setImmediate(() => {
      for (const route of retired.values()) {
        route.version = STALE;
        empty(route);
      }
    });
    this.routes = new Map();
    this.bytes = 0;
    this.onCleared();
  }
}

function empty(route: FoundRoute): void {
  route.targets = NOBODY;
  route.groups = NOBODY;
}
