// The one guard against double clicks. The second click would act twice, or on what has moved under the pointer.

/** Covers every button of the console, except those marked with `data-repeats`, which are made for quick clicks. */
export function ignoreDoubleClicks(): void {
  const guard = (event: MouseEvent): void => {
    const button = event.target instanceof Element ? event.target.closest('button') : null;
    if (event.detail < 2 || button === null || button.hasAttribute('data-repeats')) return;
    event.preventDefault();
    event.stopPropagation();
  };
  document.addEventListener('click', guard, { capture: true });
}
