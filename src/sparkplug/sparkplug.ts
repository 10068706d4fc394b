// SEAM of sparkplug/: what the gateway knows of Sparkplug B edge nodes, devices and host applications from the messages
// that pass through it. Built by gateway/ when it is enabled. It only observes: no message is changed, delayed or
// refused. Source: Eclipse Sparkplug 3.0.0, chapters 4 to 6.
//
// Map (made by `make docs`):
//   catalog.ts    The metrics that one birth has declared, by name and by alias, with their latest values
//   entity.ts     What is known of one edge node or device
//   hosts.ts      The STATE of host applications, and that of the gateway where it is one
//   inventory.ts  All edge nodes and devices that are known, within max_memory
//   metrics.ts    The gateway's own metrics about Sparkplug: one table, and the problems that are counted
//   options.ts    The options of Sparkplug support
//   payload.ts    The payload of Sparkplug B, read within bounds, and the command that the gateway writes
//   reading.ts    One Sparkplug message by itself, with the names and types that a birth gave its aliases
//   series.ts     States and values of edge nodes and devices as series of the gateway's registry
//   service.ts    Sparkplug on the broker: a client inside the process that subscribes to the namespace
//   topic.ts      The topics of Sparkplug B: spBv1.0/group/type/node[/device]
//   tracker.ts    Follows births, data and deaths as a host application does
//   value.ts      The value of a Sparkplug metric, from what is on the wire and its data type
//   wire.ts       The fields of protobuf messages, one by one, by the reader of protobufjs
/** An edge node (device = "") or one of its devices. */
export interface NodeAddress {
  readonly group: string;
  readonly node: string;
  readonly device: string;
}

/** The value of a metric in JSON: integers beyond 2^53, NaN and infinities as text, bytes in base64. */
export type Shown = null | boolean | number | string | readonly Shown[] | { readonly [key: string]: Shown };

/** As REST answers it. Times are milliseconds since the epoch, by the clock of the gateway. */
export type NodeRow = Pick<NodeAddress, keyof NodeAddress> & {
  /** unknown: no birth has been read. */
  readonly state: 'online' | 'offline' | 'unknown';
  readonly since: number;
  readonly last_message_at: number;
  readonly metrics: number;
  /** Of edge nodes only. */
  readonly bd_seq: Shown;
  readonly seq: number | null;
  /** The last one since its birth. */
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
  /** By the clock of the edge node. */
  readonly timestamp: number | null;
};

export type HostRow = {
  readonly host: string;
  readonly online: boolean;
  /** null: the form of Sparkplug 2.2 has none. */
  readonly timestamp: number | null;
  /** The gateway itself. */
  readonly own: boolean;
};

/** One decoded message. */
export type Preview = {
  readonly timestamp: number | null;
  readonly seq: number | null;
  readonly metrics: readonly (MetricRow & { readonly historical: boolean })[];
  /** Metrics that are not listed. */
  readonly more: number;
};

/** Something that is found by its name; its row is made only when it is shown. */
export interface Listed<Row> {
  readonly name: string;
  row(): Row;
}

/** What REST asks. */
export interface SparkplugControl {
  /** Each edge node, followed by its devices. */
  nodes(): Iterable<Listed<NodeRow>>;
  find(address: NodeAddress): (Listed<NodeRow> & { listMetrics(): Iterable<Listed<MetricRow>> }) | undefined;
  hosts(): HostRow[];
  /** Sends the command Node Control/Rebirth; false when no subscriber takes it. */
  rebirth(address: NodeAddress): boolean;
}

export interface SparkplugAccess {
  /** null: not enabled. */
  readonly control: SparkplugControl | null;
  /** Decodes a message that arrived at `time`, enabled or not. A string says why that is not possible. */
  preview(topic: string, payload: Uint8Array, time: number): Promise<Preview | string>;
}
