// A mosquitto.conf with its lines grouped by scope: broker, listener, bridge, plugin. Plain data: lines are not
// interpreted here.
import type { Position } from '../problem.ts';
import { flagOf, type Line, numberOf } from './lines.ts';

/** The last line of each option, by canonical name. */
export class Settings {
  private readonly lines = new Map<string, Line>();

  set(key: string, line: Line): void {
    this.lines.set(key, line);
  }

  line(key: string): Line | undefined {
    return this.lines.get(key);
  }

  has(key: string): boolean {
    return this.lines.has(key);
  }

  /** Null if not set. */
  text(key: string): string | null {
    return this.lines.get(key)?.value ?? null;
  }

  flag(key: string): boolean | null {
    const line = this.lines.get(key);
    return line === undefined ? null : flagOf(line.value);
  }

  /** The line of a flag, if it has this value. */
  when(key: string, value: boolean): Line | undefined {
    return this.flag(key) === value ? this.lines.get(key) : undefined;
  }

  number(key: string): number | null {
    const line = this.lines.get(key);
    return line === undefined ? null : (numberOf(line.value)?.value ?? null);
  }

  keys(): Iterable<string> {
    return this.lines.keys();
  }
}

export interface PluginDraft {
  readonly at: Position;
  readonly key: string;
  readonly path: string;
  readonly options: Map<string, Line>;
}

export interface SecurityDraft {
  readonly settings: Settings;
  readonly plugins: PluginDraft[];
}

export interface ListenerDraft {
  readonly at: Position;
  readonly port: number;
  /** Null = every address. For port 0, the socket path. */
  readonly host: string | null;
  readonly settings: Settings;
  readonly origins: Line[];
  readonly security: SecurityDraft;
}

export interface BridgeDraft {
  readonly at: Position;
  readonly name: string;
  readonly settings: Settings;
  readonly topics: Line[];
}

export interface ConversionDraft {
  readonly at: Position;
  perListener: boolean;
  readonly global: Settings;
  readonly security: SecurityDraft;
  /** Settings before the first listener, including `port` and `bind_address`. */
  readonly first: ListenerDraft;
  readonly listeners: ListenerDraft[];
  readonly bridges: BridgeDraft[];
  readonly logDests: Line[];
  readonly logTypes: Line[];
  /** plugin_load, by name. */
  readonly loaded: Map<string, PluginDraft>;
}

function newSecurity(): SecurityDraft {
  return { settings: new Settings(), plugins: [] };
}

export function newListener(at: Position, port: number, host: string | null): ListenerDraft {
  return { at, port, host, settings: new Settings(), origins: [], security: newSecurity() };
}

export function newDraft(at: Position): ConversionDraft {
  return {
    at,
    perListener: false,
    global: new Settings(),
    security: newSecurity(),
    first: newListener(at, 1883, null),
    listeners: [],
    bridges: [],
    logDests: [],
    logTypes: [],
    loaded: new Map(),
  };
}
