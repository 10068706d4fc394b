// Topics page: traffic, retained messages and subscriptions in one tree, with branch rates.
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { SubscriptionJson } from '../../../admin/api/clients.ts';
import type { RetainedJson } from '../../../admin/api/retained.ts';
import type { TopicMetaJson } from '../../../admin/api/topics.ts';
import { ApiError } from '../../../admin/client.ts';
import { call, can } from '../../lib/api.ts';
import { bytes, count } from '../../lib/format.ts';
import { useLoaded } from '../../lib/live.ts';
import { addRetained, addSubscriber, addTraffic, nodeOf, sorted, TopicNode } from '../../lib/topic-tree.ts';
import type { Topic } from '../../lib/types.ts';
import { t } from '../../lib/words.ts';
import { Icon } from '../../ui/icons.tsx';
import { Check, Empty, Failed, Panel, SearchBox } from '../../ui/parts.tsx';
import { TopicDetail } from './detail.tsx';

/** Maximum rows loaded; a larger tree is unreadable and should be narrowed by searching. */
const LOADED = 5000;
/** Children of one node that are drawn. */
const DRAWN = 300;
const EVERY_MS = 10_000;
const RATES_MS = 3000;
/** With more topics, rates are polled only every EVERY_MS: each response costs the gateway tens of milliseconds. */
const MANY_TOPICS = 2000;

interface Everything {
  readonly retained: readonly RetainedJson[];
  readonly subscriptions: readonly SubscriptionJson[];
  readonly cut: boolean;
}

async function load(search: string, system: boolean): Promise<Everything> {
  const narrowed = { search, limit: LOADED };
  const lists = await Promise.all([
    call('GET /retained', narrowed),
    system ? call('GET /retained', { ...narrowed, filter: '$SYS/#' }) : null,
    call('GET /subscriptions', narrowed),
  ]);
  const [plain, sys, subscriptions] = lists;
  return {
    retained: [...plain.data, ...(sys?.data ?? [])],
    subscriptions: subscriptions.data,
    cut: plain.meta.hasnext || sys?.meta.hasnext === true || subscriptions.meta.hasnext,
  };
}

interface Published {
  readonly topics: readonly Topic[];
  readonly meta: TopicMetaJson;
  /** When it was fetched. */
  readonly time: number;
}

/** The busiest topics; null if the broker engine has no per-topic counts. */
async function loadTraffic(search: string, system: boolean): Promise<Published | null> {
  const asked = { search, sort: '-messages_rate', limit: LOADED } as const;
  const id = can('operator') ? 'GET /values' : 'GET /topics';
  try {
    const [plain, sys] = await Promise.all([call(id, asked), system ? call(id, { ...asked, filter: '$SYS/#' }) : null]);
    return { topics: [...plain.data, ...(sys?.data ?? [])], meta: plain.meta, time: Date.now() };
  } catch (error) {
    if (error instanceof ApiError && error.status === 503) return null;
    throw error;
  }
}

function treeOf(all: Everything, published: Published | null): TopicNode {
  const root = new TopicNode();
  for (const { topic } of all.retained) addRetained(root, topic);
  for (const { topic } of all.subscriptions) addSubscriber(root, topic);
  for (const one of published?.topics ?? []) addTraffic(root, one.topic, one);
  return root;
}

interface View {
  readonly open: ReadonlySet<string>;
  readonly chosen: string | null;
  readonly busiest: boolean;
  readonly onToggle: (topic: string) => void;
  readonly onChoose: (topic: string) => void;
}

function Marks({ node, folded }: { readonly node: TopicNode; readonly folded: boolean }) {
  const below = node.retainedBelow + node.subscribersBelow;
  return (
    <>
      {node.retained && (
        <span class="mini retained-mark" title={t('retained')}>
          R
        </span>
      )}
      {node.subscribers > 0 && (
        <span class="mini" title={t('{n} subscribers', { n: node.subscribers })}>
          {count(node.subscribers)} ↓
        </span>
      )}
      {folded && below > 0 && (
        <span
          class="muted small"
          title={t('{n} retained messages and subscriptions in this branch', { n: count(below) })}
        >
          {count(below)}
        </span>
      )}
    </>
  );
}

/** Rates of the node and all below it. */
function Rates({ node }: { readonly node: TopicNode }) {
  if (node.topicsBelow === 0) return null;
  const quiet = node.messageRate === 0 ? ' quiet' : '';
  return (
    <span class={`branch-rates${quiet}`}>
      <span>{count(node.messageRate)}/s</span>
      <span>{bytes(node.byteRate)}/s</span>
    </span>
  );
}

function Branch({ node, view }: { readonly node: TopicNode; readonly view: View }) {
  const isOpen = view.open.has(node.topic);
  const inner = node.children.size > 0;
  return (
    <li>
      <div class={view.chosen === node.topic ? 'branch chosen' : 'branch'}>
        {inner ? (
          <button
            type="button"
            class="twist"
            aria-expanded={isOpen}
            aria-label={isOpen ? t('Close {n}', { n: node.topic }) : t('Open {n}', { n: node.topic })}
            onClick={() => view.onToggle(node.topic)}
          >
            <Icon name={isOpen ? 'down' : 'right'} />
          </button>
        ) : (
          <span class="twist" />
        )}
        <button type="button" class="branch-name" onClick={() => view.onChoose(node.topic)}>
          <code>{node.name === '' ? t('(empty level)') : node.name}</code>
          <Marks node={node} folded={inner && !isOpen} />
          <span class="branch-value">{node.traffic?.value}</span>
          <Rates node={node} />
        </button>
      </div>
      {isOpen && (
        <ul>
          <Branches among={node.children} view={view} />
        </ul>
      )}
    </li>
  );
}

function Branches({ among, view }: { readonly among: TopicNode['children']; readonly view: View }) {
  const nodes = sorted(among, view.busiest);
  return (
    <>
      {nodes.slice(0, DRAWN).map((node) => (
        <Branch key={node.name} node={node} view={view} />
      ))}
      {nodes.length > DRAWN && (
        <li class="muted small">{t('and {n} more: refine the search', { n: count(nodes.length - DRAWN) })}</li>
      )}
    </>
  );
}

/** A small tree starts fully expanded. */
function firstOpen(root: TopicNode): Set<string> {
  const found = new Set<string>();
  if (Math.max(root.retainedBelow + root.subscribersBelow, root.topicsBelow) > 60) return found;
  const walk = (node: TopicNode): void => {
    for (const child of node.children.values()) {
      found.add(child.topic);
      walk(child);
    }
  };
  walk(root);
  return found;
}

/** Totals over all topics, and notes on those the tree omits. */
function Sum({ published }: { readonly published: Published }) {
  const { sum, others, count: topics, hasnext } = published.meta;
  return (
    <>
      <p class="tree-sum">
        <span>{t('{n} topics with messages', { n: count(topics) })}</span>
        <span class="branch-rates">
          <span>{count(sum.messages_rate)}/s</span>
          <span>{bytes(sum.bytes_rate)}/s</span>
        </span>
      </p>
      {hasnext && (
        <p class="note">
          {t('The tree shows only the {n} busiest topics; the rates of branches cover only these.', {
            n: count(LOADED),
          })}
        </p>
      )}
      {others.messages > 0 && (
        <p class="note">
          {t('Topics not counted individually: {n}/s, {m}/s.', {
            n: count(others.messages_rate),
            m: bytes(others.bytes_rate),
          })}
        </p>
      )}
    </>
  );
}

export function TopicsPage() {
  const [search, setSearch] = useState('');
  const [system, setSystem] = useState(false);
  const [busiest, setBusiest] = useState(false);
  const [opened, setOpened] = useState<Set<string> | null>(null);
  const [chosen, setChosen] = useState<string | null>(null);
  const key = `${search}/${system}`;
  const loaded = useLoaded(() => load(search, system), key, EVERY_MS);
  const [many, setMany] = useState(false);
  const traffic = useLoaded(() => loadTraffic(search, system), key, many ? EVERY_MS : RATES_MS);
  useEffect(() => setMany((traffic.value?.meta.count ?? 0) > MANY_TOPICS), [traffic.value]);
  const all = loaded.value;
  const published = traffic.value;
  const root = useMemo(() => (all === null ? null : treeOf(all, published)), [all, published]);
  const open = useMemo(() => opened ?? (root === null ? new Set<string>() : firstOpen(root)), [opened, root]);
  const toggle = (topic: string): void => {
    const next = new Set(open);
    if (!next.delete(topic)) next.add(topic);
    setOpened(next);
  };
  const view = { open, chosen, busiest, onToggle: toggle, onChoose: setChosen };
  return (
    <>
      <div class="bar">
        <SearchBox label={t('Part of a topic')} value={search} onValue={setSearch} />
        <Check label={t('Busiest first')} value={busiest} onValue={setBusiest} />
        <Check label={t('with $SYS')} value={system} onValue={setSystem} />
        {all?.cut === true && (
          <span class="warn-text">{t('Only the first {n} are shown. Refine the search.', { n: count(LOADED) })}</span>
        )}
      </div>
      <Failed error={loaded.error ?? traffic.error} />
      <div class="pair wide-right">
        <Panel title={t('Topics')}>
          {published !== null && <Sum published={published} />}
          {root !== null && root.children.size === 0 && (
            <Empty>
              {search === '' ? t('No retained messages, subscriptions or publishes.') : t('No name matches.')}
            </Empty>
          )}
          <ul class="tree">{root !== null && <Branches among={root.children} view={view} />}</ul>
        </Panel>
        {chosen === null || root === null ? (
          <Panel>
            <Empty>{t('Select a topic to see its rates, value and subscribers.')}</Empty>
          </Panel>
        ) : (
          <TopicDetail
            topic={chosen}
            node={nodeOf(root, chosen)}
            time={published?.time ?? 0}
            recording={published?.meta.recording === true}
            onCleared={loaded.reload}
          />
        )}
      </div>
    </>
  );
}
