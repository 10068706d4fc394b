// Log page: recent and live lines, filtered by level and text. The stream closes with the page.
import { useEffect, useState } from 'preact/hooks';
import type { LogLineJson } from '../../../admin/api/inspect.ts';
import { call, urlOf } from '../lib/api.ts';
import { clock, fieldsText } from '../lib/format.ts';
import { Stream } from '../lib/live.ts';
import { t } from '../lib/words.ts';
import { Badge, Choice, Empty, IconButton, LogText, Scroll, SearchBox } from '../ui/parts.tsx';

const KEPT = 2000;
const DRAWN = 500;
const LEVELS = ['trace', 'debug', 'info', 'warn', 'error', 'fatal'];

type Level = 'all' | 'info' | 'warn' | 'error';

function rank(level: string): number {
  return Math.max(0, LEVELS.indexOf(level));
}

/** Recent log lines and those that follow, newest first. */
function useLogLines(): readonly LogLineJson[] {
  const [lines, setLines] = useState<readonly LogLineJson[]>([]);
  useEffect(() => {
    call('GET /log', { limit: 500 }).then(
      ({ data: past }) => setLines((now) => [...now, ...[...past].reverse()].slice(0, KEPT)),
      () => {},
    );
    const stream = new Stream(urlOf('GET /events', { kinds: 'log' }), {
      log: (line: LogLineJson) => setLines((now) => [line, ...now].slice(0, KEPT)),
    }).start();
    return () => stream.stop();
  }, []);
  return lines;
}

export function LogPage() {
  const lines = useLogLines();
  const [level, setLevel] = useState<Level>('all');
  const [search, setSearch] = useState('');
  const [held, setHeld] = useState<readonly LogLineJson[] | null>(null);

  const least = level === 'all' ? 0 : rank(level);
  const part = search.toLowerCase();
  const fits = (line: LogLineJson): boolean =>
    rank(line.level) >= least &&
    (part === '' || `${line.msgid} ${line.text} ${fieldsText(line.fields)}`.toLowerCase().includes(part));
  const found = (held ?? lines).filter(fits).slice(0, DRAWN);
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
            <li key={`${line.time}/${line.msgid}/${found.length - i}`} class={`log-line ${line.level}`}>
              <time>{clock(line.time, true)}</time>
              <Badge state={line.level} />
              <code class="log-id">{line.msgid}</code>
              <LogText text={line.text} fields={line.fields} />
            </li>
          ))}
        </ol>
      </Scroll>
    </>
  );
}
