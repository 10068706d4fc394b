// A refusal may stand far from the button that was pressed, which then seems dead.
import type { RefObject } from 'preact';
import { useEffect, useRef } from 'preact/hooks';

/** Each new `failure` brings the first problem within the returned element into view, with the focus. */
export function useProblemFocus<T extends HTMLElement>(failure: unknown): RefObject<T | null> {
  const around = useRef<T>(null);
  useEffect(() => {
    const first = around.current?.querySelector<HTMLElement>('[aria-invalid], [role="alert"]');
    if (!failure || !first) return;
    const folded = first.closest('details');
    if (folded !== null) folded.open = true;
    if (first.tabIndex < 0) first.tabIndex = -1;
    first.scrollIntoView({ block: 'center' });
    first.focus({ preventScroll: true });
  }, [failure]);
  return around;
}
