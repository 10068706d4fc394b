// Toast notifications for successes and failures. Announced with aria-live="polite"; a failure stays until it is
// closed or its page is left.
import { useEffect } from 'preact/hooks';
import { textOf } from '../lib/api.ts';
import { place } from '../lib/route.ts';
import { createStore, useStore } from '../lib/store.ts';
import { t } from '../lib/words.ts';
import { IconButton } from './parts.tsx';

interface Notice {
  readonly id: number;
  readonly text: string;
  readonly bad: boolean;
}

const notices = createStore<readonly Notice[]>([]);
const SHOWN_MS = 4000;
/** No id is used twice, since the timer of a closed notice still runs. */
let lastId = 0;

function close(id: number): void {
  notices.set(notices.get().filter((notice) => notice.id !== id));
}

export function tell(text: string, bad = false): void {
  const id = ++lastId;
  notices.set([...notices.get().slice(-3), { id, text, bad }]);
  if (!bad) setTimeout(() => close(id), SHOWN_MS);
}

/** Runs `work` and shows the outcome as a toast. */
export async function attempt(work: () => Promise<unknown>, done: string): Promise<boolean> {
  try {
    await work();
    tell(done);
    return true;
  } catch (error) {
    tell(textOf(error), true);
    return false;
  }
}

export function Notices() {
  const shown = useStore(notices);
  const { page } = useStore(place);
  useEffect(() => notices.set(notices.get().filter(({ bad }) => !bad)), [page]);
  return (
    <div class="notices" role="status" aria-live="polite">
      {shown.map(({ id, text, bad }) => (
        <div key={id} class={bad ? 'notice bad' : 'notice'}>
          <span>{text}</span>
          <IconButton icon="close" label={t('Close')} onClick={() => close(id)} />
        </div>
      ))}
    </div>
  );
}
