// The switches for theme and language, in the page header and on the login page.
import { outdated } from '../lib/live.ts';
import { useStore } from '../lib/store.ts';
import { setTheme, type Theme, theme } from '../lib/theme.ts';
import { language, setLanguage, t } from '../lib/words.ts';
import { IconButton } from './parts.tsx';

const THEMES: Readonly<Record<Theme, { next: Theme; icon: string; label: string }>> = {
  auto: { next: 'light', icon: 'auto', label: 'Theme: system' },
  light: { next: 'dark', icon: 'sun', label: 'Theme: light' },
  dark: { next: 'auto', icon: 'moon', label: 'Theme: dark' },
};

export function Switches() {
  const now = THEMES[useStore(theme)];
  const words = useStore(language);
  const switchLanguage = (): void => {
    setLanguage(words === 'en' ? 'zh' : 'en');
    // Some texts are translated as they are loaded.
    outdated.set(outdated.get() + 1);
  };
  return (
    <>
      <IconButton icon={now.icon} label={t(now.label)} onClick={() => setTheme(now.next)} />
      <button type="button" class="icon-button words" lang={words === 'en' ? 'zh' : 'en'} onClick={switchLanguage}>
        {words === 'en' ? '中文' : 'English'}
      </button>
    </>
  );
}
