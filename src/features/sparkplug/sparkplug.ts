// Keeps track of Sparkplug B edge nodes, devices and host applications, from the messages that pass through the
// gateway. It only observes: no message is changed, delayed or refused. Begin with service.ts, which takes the
// messages, and tracker.ts, which follows births and deaths. Source: Eclipse Sparkplug 3.0.0, chapters 4 to 6.
/** An edge node (device = "") or one of its devices. */
export interface NodeAddress {
  readonly group: string;
  readonly node: string;
  readonly device: string;
}

/** The value of a metric in JSON: integers beyond 2^53, NaN and infinities as text, bytes in base64. */
export type Shown = null | boolean | number | string | readonly Shown[] | { readonly [key: string]: Shown };

/** The REST representation. Times are milliseconds since the epoch, on the gateway's clock. */
export type NodeRow = Pick<NodeAddress, keyof NodeAddress> & {
  /** unknown: no birth has been read. */
  readonly state: 'online' | 'offline' | 'unknown';
  readonly since: number;
  readonly last_message_at: number;
  readonly metrics: number;
  /** Edge nodes only. */
  readonly bd_seq: Shown;
  readonly seq: number | null;
  /** The latest problem since its birth. */
  readonly problem: string | null;
};

export type MetricRow = {
  /** Members of a template are named instance/member; null: the alias is not known. */
  readonly name: string | null;
  readonly alias: Shown;
  readonly type: string;
  readonly value: Shown;
  /** The value is too large to be kept or shown, or does not fit its type. */
  readonly omitted: boolean;
  /** The property engUnit. */
  readonly unit: string | null;
  /** The property Quality: 0 bad, 192 good, 500 stale. */
  readonly quality: number | null;
  /** On the edge node's clock. */
  readonly timestamp: number | null;
};

export type HostRow = {
  readonly host: string;
  readonly online: boolean;
  /** null in the Sparkplug 2.2 format. */
  readonly timestamp: number | null;
  /** The gateway itself. */
  readonly own: boolean;
};

/** One decoded message. */
export type Preview = {
  readonly timestamp: number | null;
  readonly seq: number | null;
  readonly metrics: readonly (MetricRow & { readonly historical: boolean })[];
  /** Number of metrics left out. */
  readonly more: number;
};

/** A named item whose row is built on demand. */
export interface Listed<Row> {
  readonly name: string;
  row(): Row;
}

/** The interface used by REST. */
export interface SparkplugControl {
  /** Each edge node, followed by its devices. */
  nodes(): Iterable<Listed<NodeRow>>;
  find(address: NodeAddress): (Listed<NodeRow> & { listMetrics(): Iterable<Listed<MetricRow>> }) | undefined;
  hosts(): HostRow[];
  /** Sends the command Node Control/Rebirth; returns false if there is no subscriber. */
  rebirth(address: NodeAddress): boolean;
}
