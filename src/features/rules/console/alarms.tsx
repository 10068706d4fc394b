// The topics that a rule reports: the silent ones of `silent_for`, and the alarms of `for`. An operator can forget one,
// as after a sensor was removed.
import { useState } from 'preact/hooks';
import { call, can } from '../../../tools/console/lib/api.ts';
import { useSettled } from '../../../tools/console/lib/delayed.ts';
import { count, date } from '../../../tools/console/lib/format.ts';
import { useLoaded, useReply } from '../../../tools/console/lib/live.ts';
import { hrefOf } from '../../../tools/console/lib/route.ts';
import { t } from '../../../tools/console/lib/words.ts';
import { Badge, Confirm, Failed, IconButton, TextField } from '../../../tools/console/ui/parts.tsx';
import { Table, type TableColumn } from '../../../tools/console/ui/table.tsx';
import { attempt } from '../../../tools/console/ui/toast.tsx';
import type { AlarmJson, SilentTopicJson } from '../routes.ts';

const EVERY_MS = 2000;
const SHOWN = 20;
/** Of each rule, on the Overview. */
const SUMMED_UP = 5;

interface RuleTopicsProps {
  readonly name: string;
  /** How many topics the list has. */
  readonly total: number;
  /** A rule that is switched off keeps its topics, but cannot report their end. */
  readonly isOn: boolean;
  readonly onChanged: () => void;
}

interface ListProps<Row> extends RuleTopicsProps {
  readonly list: 'silent' | 'alarms';
  readonly columns: readonly TableColumn<Row>[];
  readonly words: {
    readonly table: string;
    readonly search: string;
    forgotten(topic: string): string;
    /** What the user has to confirm first; absent if forgetting sends no report. */
    readonly warning?: string;
  };
}

function TopicList<Row extends { readonly topic: string }>({
  name,
  total,
  isOn,
  onChanged,
  list,
  columns,
  words,
}: ListProps<Row>) {
  const [search, setSearch] = useState('');
  const [ending, setEnding] = useState<string | null>(null);
  const asked = useSettled({ name, search, limit: SHOWN });
  const { value, error, reload } = useLoaded(
    () => call(`GET /rules/{name}/${list}`, asked),
    JSON.stringify(asked),
    EVERY_MS,
  );
  const forget = async (topic: string): Promise<void> => {
    await attempt(() => call(`DELETE /rules/{name}/${list}/{topic}`, { name, topic }), words.forgotten(topic));
    reload();
    onChanged();
  };
  const ask = words.warning === undefined ? forget : setEnding;
  const forgetting: TableColumn<Row> = {
    title: t('Forget'),
    cell: ({ topic }) => (
      <IconButton icon="trash" label={t('Forget {topic}', { topic })} onClick={() => void ask(topic)} />
    ),
  };
  const more = (value?.meta.count ?? 0) - SHOWN;
  return (
    <>
      {(total > SHOWN || search !== '') && <TextField label={words.search} value={search} onValue={setSearch} mono />}
      <Failed error={error} />
      <Table
        label={words.table}
        rows={value?.data as readonly Row[] | undefined}
        columns={isOn && can('operator') ? [...columns, forgetting] : columns}
        keyOf={({ topic }) => topic}
      />
      {more > 0 && <p class="note">{t('and {n} more', { n: count(more) })}</p>}
      {!isOn && <p class="note">{t('These alarms stay raised while the rule is off. Switch it on to end them.')}</p>}
      {ending !== null && (
        <Confirm
          title={t('End the alarm of {topic}?', { topic: ending })}
          action={t('End the alarm')}
          onYes={() => forget(ending)}
          onClose={() => setEnding(null)}
        >
          <p>{words.warning}</p>
        </Confirm>
      )}
    </>
  );
}

function timeOf(text: string): string {
  return date(Date.parse(text));
}

export function SilentTopics(props: RuleTopicsProps) {
  const columns: TableColumn<SilentTopicJson>[] = [
    { title: t('Silent topic'), cell: ({ topic }) => <code>{topic}</code> },
    { title: t('Last message'), cell: ({ last }) => (last === null ? t('unknown') : timeOf(last)) },
  ];
  const words = {
    table: t('Silent topics of {n}', { n: props.name }),
    search: t('Search silent topics'),
    forgotten: (topic: string) => t('{topic} is not watched until its next message.', { topic }),
  };
  return <TopicList {...props} list="silent" columns={columns} words={words} />;
}

function stateBadge({ state }: AlarmJson) {
  return state === 'raised' ? <Badge state="bad" text={t('raised')} /> : <Badge state="info" text={t('waiting')} />;
}

export function Alarms(props: RuleTopicsProps) {
  const columns: TableColumn<AlarmJson>[] = [
    { title: t('Topic'), cell: ({ topic }) => <code>{topic}</code> },
    { title: t('Alarm'), cell: stateBadge },
    { title: t('True since'), cell: ({ since }) => timeOf(since) },
    { title: t('Due at'), cell: ({ due }) => (due === null ? '–' : timeOf(due)) },
  ];
  const words = {
    table: t('Alarms of {n}', { n: props.name }),
    search: t('Search alarms'),
    forgotten: (topic: string) => t('The alarm of {topic} has ended.', { topic }),
    warning: t('If the alarm is raised, the rule sends an all-clear, although the condition may still be true.'),
  };
  return <TopicList {...props} list="alarms" columns={columns} words={words} />;
}

/** The first alarms of a rule, as items of a list. */
export function AlarmLines({ name }: { readonly name: string }) {
  const { value } = useReply('GET /rules/{name}/alarms', { name, limit: SUMMED_UP }, EVERY_MS);
  const more = (value?.meta.count ?? 0) - SUMMED_UP;
  const rule = <a href={hrefOf('rules')}>{name}</a>;
  return (
    <>
      {value?.data.map((alarm) => (
        <li key={alarm.topic}>
          {stateBadge(alarm)}
          <span>
            {rule} <code>{alarm.topic}</code> {t('since {time}', { time: timeOf(alarm.since) })}
            {alarm.due !== null && `, ${t('due at {time}', { time: timeOf(alarm.due) })}`}
          </span>
        </li>
      ))}
      {more > 0 && (
        <li>
          <span>
            {rule} {t('and {n} more', { n: count(more) })}
          </span>
        </li>
      )}
    </>
  );
}
