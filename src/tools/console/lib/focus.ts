// Keeps the keyboard's place. When the element that has the focus is removed, a browser gives the focus to the body,
// and the user has to tab through the whole menu again.

function isLost(): boolean {
  return document.activeElement === document.body || document.activeElement?.tagName === 'MAIN';
}

/** Call it before a dialog opens, and the result when the dialog is removed. */
export function rememberFocus(): () => void {
  const opener = document.activeElement;
  // The page is inert until the dialog has left the document.
  return () => void setTimeout(() => isLost() && opener instanceof HTMLElement && opener.focus());
}

/** Gives `area` the focus whenever the focused element within it is removed. Returns the function that ends this. */
export function catchFocus(area: HTMLElement): () => void {
  let focused: EventTarget | null = null;
  const note = ({ target }: FocusEvent): void => {
    focused = target;
  };
  const observer = new MutationObserver(() => {
    if (focused instanceof Node && !focused.isConnected && isLost()) area.focus({ preventScroll: true });
  });
  area.addEventListener('focusin', note);
  observer.observe(area, { childList: true, subtree: true });
  return () => {
    area.removeEventListener('focusin', note);
    observer.disconnect();
  };
}
