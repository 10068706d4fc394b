// The kinds of receiver that add-ons bring, each declared once. Such a receiver has a queue, which has the name of its
// party. Rules, drops, books, `follow`, dry runs, stalls and the standby derive their cases from these rows, and so do
// not load the add-on. Pure.

/** What the rows read of a configuration; Config is compatible. */
export interface ReceiverSections {
  readonly webhook: {
    readonly events: readonly { readonly event: string; readonly topic: string | null }[];
    readonly cancelTimeoutMs: number;
    readonly batch: { readonly intervalMs: number };
  } | null;
  readonly webhooks: readonly { readonly name: string; readonly timeoutMs: number }[];
  readonly tables: readonly { readonly name: string; readonly commitIntervalMs: number | null }[];
}

/** The keys by which a rule chooses such a receiver; RuleConfig is compatible. */
export interface ReceiverChoice {
  readonly toNng: string;
  /** true = the block `webhook`; a text names one of `webhooks`. */
  readonly toWebhook: boolean | string;
  readonly toTable: string;
}

export interface AddonReceiver {
  readonly party: string;
  /** The topic filters to which it subscribes itself, apart from what rules send it. */
  readonly filters: readonly string[];
  /** How long its queue may rightly show no progress. */
  readonly timeoutMs: number;
}

/** A kind of receiver to which a rule can send without a topic. */
export interface TargetKind {
  /** Its party. If there can be several, their parties are "<word>:<name>", and the word labels their metrics. */
  readonly word: string;
  readonly isNamed: boolean;
  /** The key of a rule that chooses it. */
  readonly key: string;
  /** It gets a copy of the result. Any other kind takes the place of the rule's topic. */
  readonly takesCopies: boolean;
  /** The reason of a drop if there is no such receiver. */
  readonly missing: 'no-bridge' | 'no-webhook' | 'no-table';
  /** The name of the receiver to which the rule sends; "" if it is none of this kind. */
  nameIn(rule: ReceiverChoice): string;
}

export interface ChosenTarget {
  readonly kind: TargetKind;
  readonly name: string;
  readonly party: string;
}

export interface ReceiverKind extends TargetKind {
  /** Its section, which has the same name in the file and in Config. */
  readonly section: keyof ReceiverSections;
  /** The section without any receiver. */
  readonly none: Partial<ReceiverSections>;
  /** Its two counters. Together with the queue, they account for all that it was offered. */
  readonly deliveredMetric: string;
  readonly droppedMetric: string;
  configured(config: ReceiverSections): AddonReceiver[];
}

export const WEBHOOK_KIND: ReceiverKind = {
  section: 'webhook',
  word: 'webhook',
  isNamed: false,
  key: 'to_webhook',
  takesCopies: true,
  missing: 'no-webhook',
  none: { webhook: null },
  deliveredMetric: 'tidegate_webhook_sent_total',
  droppedMetric: 'tidegate_webhook_dropped_total',
  configured: ({ webhook }) => {
    if (webhook === null) return [];
    const filters = webhook.events.flatMap(({ event, topic }) => (event === 'on_message_publish' ? topic || '#' : []));
    return [{ party: 'webhook', filters, timeoutMs: webhook.cancelTimeoutMs + webhook.batch.intervalMs }];
  },
  nameIn: ({ toWebhook }) => (toWebhook === true ? 'webhook' : ''),
};

export const NAMED_WEBHOOK_KIND: ReceiverKind = {
  ...WEBHOOK_KIND,
  section: 'webhooks',
  isNamed: true,
  none: { webhooks: [] },
  configured: ({ webhooks }) =>
    webhooks.map(({ name, timeoutMs }) => ({ party: `webhook:${name}`, filters: [], timeoutMs })),
  nameIn: ({ toWebhook }) => (typeof toWebhook === 'string' ? toWebhook : ''),
};

export const TABLE_KIND: ReceiverKind = {
  section: 'tables',
  word: 'table',
  isNamed: true,
  key: 'to_table',
  takesCopies: false,
  missing: 'no-table',
  none: { tables: [] },
  deliveredMetric: 'tidegate_table_rows_total',
  droppedMetric: 'tidegate_table_dropped_total',
  configured: ({ tables }) =>
    tables.map(({ name, commitIntervalMs }) => ({
      party: `table:${name}`,
      filters: [],
      timeoutMs: commitIntervalMs ?? 0,
    })),
  nameIn: ({ toTable }) => toTable,
};

export const RECEIVER_KINDS: readonly ReceiverKind[] = [WEBHOOK_KIND, NAMED_WEBHOOK_KIND, TABLE_KIND];

export const RECEIVER_SECTIONS: readonly (keyof ReceiverSections)[] = RECEIVER_KINDS.map(({ section }) => section);

export const NNG_KIND: TargetKind = {
  word: 'nng',
  isNamed: true,
  key: 'to_nng',
  takesCopies: false,
  missing: 'no-bridge',
  nameIn: ({ toNng }) => toNng,
};

export const TARGET_KINDS: readonly TargetKind[] = [...RECEIVER_KINDS, NNG_KIND];

/** Where a rule sends its results, apart from a topic. */
export function targetsOf(rule: ReceiverChoice): ChosenTarget[] {
  return TARGET_KINDS.flatMap((kind) => {
    const name = kind.nameIn(rule);
    return name === '' ? [] : { kind, name, party: receiverParty(kind, name) };
  });
}

export function receiverParty({ word, isNamed }: TargetKind, name: string): string {
  return isNamed ? `${word}:${name}` : word;
}

/** Undefined for clients, bridges and rules. */
export function receiverKindOf(party: string): ReceiverKind | undefined {
  for (const kind of RECEIVER_KINDS)
    if (kind.isNamed ? party.startsWith(kind.word) && party[kind.word.length] === ':' : party === kind.word)
      return kind;
  return undefined;
}

/** The block that configures a party, such as "webhook"; null if it is no receiver of an add-on. */
export function receiverBlockOf(party: string): string | null {
  const kind = receiverKindOf(party);
  if (kind === undefined) return null;
  return kind.isNamed ? `${kind.section}.${party.slice(kind.word.length + 1)}` : kind.section;
}

export function addonReceivers(config: ReceiverSections): AddonReceiver[] {
  return RECEIVER_KINDS.flatMap((kind) => kind.configured(config));
}

export function withoutReceivers<C extends ReceiverSections>(config: C): C {
  return Object.assign({}, config, ...RECEIVER_KINDS.map(({ none }) => none));
}
