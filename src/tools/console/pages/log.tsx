// Log page: recent and live lines, filtered by level and text. The stream closes with the page.
import { Fragment } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { LogLineJson } from '../../admin/api/inspect.ts';
import { call, urlOf } from '../lib/api.ts';
import { clock, fieldsText } from '../lib/format.ts';
import { Stream, type StreamState } from '../lib/live.ts';
import { equal } from '../lib/settings.ts';
import { t } from '../lib/words.ts';
import { Badge, Choice, Empty, Gap, IconButton, LogText, Scroll, SearchBox, StreamBadge } from '../ui/parts.tsx';

const KEPT = 2000;
const DRAWN = 500;
const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'];

type Level = 'all' | 'info' | 'warn' | 'error';

function rank(level: string): number {
  return Math.max(0, LEVELS.indexOf(level));
}

/** `isAfterGap`: lines before it are missing. */
type Line = LogLineJson & { readonly isAfterGap?: boolean };

/**
 * Joins what the gateway still has to the lines that the page had before it connected. All are newest first.
 * @param streamed the lines that have come since it connected, which `recent` may have too
 */
function joined(streamed: readonly Line[], recent: readonly Line[], before: readonly Line[]): Line[] {
  const placeOf = (line?: Line): number =>
    recent.findIndex((one) => equal(one, line && { ...line, isAfterGap: undefined }));
  const known = placeOf(before[0]);
  const fresh = [...streamed.filter((line) => placeOf(line) < 0), ...(known < 0 ? recent : recent.slice(0, known))];
  const hasGap = before.length > 0 && known < 0;
  return [
    ...fresh.map((line, i) => (hasGap && i === fresh.length - 1 ? { ...line, isAfterGap: true } : line)),
    ...before,
  ];
}

/** Recent log lines and those that follow, newest first. */
function useLogLines() {
  const [lines, setLines] = useState<readonly Line[]>([]);
  const [link, setLink] = useState<StreamState>('connecting');
  useEffect(() => {
    let all: readonly Line[] = [];
    /** Not null while the recent lines are fetched. */
    let streamed: Line[] | null = null;
    const show = (next: readonly Line[]): void => {
      all = next.slice(0, KEPT);
      setLines(all);
    };
    const catchUp = async (): Promise<void> => {
      const own: Line[] = [];
      streamed = own;
      const recent = await call('GET /log', { limit: DRAWN }).then(
        ({ data }) => data.toReversed(),
        () => [],
      );
      if (streamed === own) streamed = null;
      show(joined(own, recent, all));
    };
    const log = (line: Line): unknown => streamed?.unshift(line) ?? show([line, ...all]);
    const stream = new Stream(urlOf('GET /events', { kinds: 'log' }), { log }, (state) => {
      setLink(state);
      if (state === 'open') void catchUp();
    }).start();
    void catchUp();
    return () => stream.stop();
  }, []);
  return { lines, link };
}

export function LogPage() {
  const { lines, link } = useLogLines();
  const [level, setLevel] = useState<Level>('all');
  const [search, setSearch] = useState('');
  const [held, setHeld] = useState<readonly Line[] | null>(null);

  const least = level === 'all' ? 0 : rank(level);
  const part = search.toLowerCase();
  const fits = (line: LogLineJson): boolean =>
    rank(line.level) >= least &&
    (part === '' || `${line.msgid} ${line.text} ${fieldsText(line.fields)}`.toLowerCase().includes(part));
  const found = (held ?? lines).filter((line) => fits(line) || line.isAfterGap).slice(0, DRAWN);
  return (
    <>
      <div class="bar">
        <SearchBox label={t('Text, id or field')} value={search} onValue={setSearch} />
        <Choice
          label={t('Level')}
          value={level}
          onValue={setLevel}
          options={[
            ['all', t('all')],
            ['info', t('info')],
            ['warn', t('warn')],
            ['error', t('error')],
          ]}
        />
        <StreamBadge link={link} isPaused={held !== null} />
        <IconButton
          icon={held === null ? 'pause' : 'play'}
          label={held === null ? t('Pause') : t('Resume')}
          onClick={() => setHeld(held === null ? lines : null)}
        />
        {held !== null && (
          <span class="warn-text">
            {t('Paused: {n} new lines', { n: lines.includes(held[0]) ? lines.indexOf(held[0]) : lines.length })}
          </span>
        )}
      </div>
      <Scroll look="panel flush log-box" label={t('Log')}>
        {found.length === 0 && <Empty>{t('No log lines.')}</Empty>}
        <ol class="plain log-lines">
          {found.map((line, i) => (
            <Fragment key={`${line.time}/${line.msgid}/${found.length - i}`}>
              {fits(line) && (
                <li class={`log-line ${line.level}`}>
                  <time>{clock(line.time, true)}</time>
                  <Badge state={line.level} />
                  <code class="log-id">{line.msgid}</code>
                  <LogText text={line.text} fields={line.fields} />
                </li>
              )}
              {line.isAfterGap && <Gap />}
            </Fragment>
          ))}
        </ol>
        {found.length === DRAWN && <Empty>{t('Only the first {n} are shown.', { n: DRAWN })}</Empty>}
      </Scroll>
    </>
  );
}
