// The app shell: header with switches, navigation and the current page, or the login page.

import { CONSOLES } from 'feature-consoles';
import { useEffect, useRef, useState } from 'preact/hooks';
import { placed } from '../../../core/base/placed.ts';
import type { MeJson } from '../../admin/api/session.ts';
import { FIRST_USER, left, logout, me, reachable, textOf } from '../lib/api.ts';
import type { PageRow } from '../lib/feature-console.ts';
import { catchFocus } from '../lib/focus.ts';
import { duration } from '../lib/format.ts';
import { heardAt, Live, link, useLoaded } from '../lib/live.ts';
import { useNodeWatch } from '../lib/node.ts';
import { hrefOf, place } from '../lib/route.ts';
import { useStore } from '../lib/store.ts';
import { language, t } from '../lib/words.ts';
import { BridgesPage } from '../pages/bridges/bridges.tsx';
import { ClientsPage } from '../pages/clients.tsx';
import { ConfigurationPage } from '../pages/configuration.tsx';
import { DropsPage } from '../pages/drops.tsx';
import { EventsPage } from '../pages/events.tsx';
import { FollowPage } from '../pages/follow.tsx';
import { LogPage } from '../pages/log.tsx';
import { LoginAgain, LoginPage } from '../pages/login.tsx';
import { MessagesPage } from '../pages/messages.tsx';
import { OverviewPage } from '../pages/overview.tsx';
import { QueuesPage } from '../pages/queues.tsx';
import { SecurityPage } from '../pages/security/security.tsx';
import { TopicsPage } from '../pages/topics/topics.tsx';
import { SecondThought } from './changes.tsx';
import { Icon, Mark } from './icons.tsx';
import { IconButton } from './parts.tsx';
import { Switches } from './switches.tsx';
import { Notices, tell } from './toast.tsx';
import { TrialBanner } from './unsettled.tsx';

const OWN_PAGES: Readonly<Record<string, PageRow>> = {
  overview: { title: () => t('Overview'), page: OverviewPage },
  bridges: { title: () => t('Bridges'), page: BridgesPage },
  clients: { title: () => t('Clients'), page: ClientsPage },
  topics: { title: () => t('Topics'), page: TopicsPage },
  messages: { title: () => t('Messages'), page: MessagesPage },
  queues: { title: () => t('Queues'), page: QueuesPage },
  drops: { title: () => t('Drops'), page: DropsPage },
  follow: { title: () => t('Follow'), page: FollowPage },
  events: { title: () => t('Events'), page: EventsPage },
  security: { title: () => t('Security'), page: SecurityPage, forAdmins: true },
  configuration: { title: () => t('Configuration'), page: ConfigurationPage },
  log: { title: () => t('Log'), page: LogPage, forAdmins: true },
};

const PAGES = placed(
  OWN_PAGES,
  CONSOLES.map((one) => ({ ...one, value: one })),
);

/** The pages that this user has at this gateway. */
function usePages({ role }: MeJson) {
  return PAGES.flatMap(([id, { title, page, forAdmins, isUsed }]) => {
    // PAGES is constant, so the hooks keep their order.
    const isShown = isUsed === undefined || useLoaded(isUsed, id).value === true;
    return isShown && (role === 'admin' || !forAdmins) ? { id, title: title(), page } : [];
  });
}

function LinkState() {
  const state = useStore(link);
  const there = useStore(reachable);
  const tone = there && state === 'open' ? 'good' : state === 'connecting' && there ? 'calm' : 'bad';
  const text = tone === 'good' ? t('Live') : tone === 'calm' ? t('Connecting') : t('Not live');
  return (
    <span class={`link-state ${tone}`} role="status">
      {text}
    </span>
  );
}

/** Whether the data is stale: the gateway responded earlier but no longer does. */
function useStale(): boolean {
  const state = useStore(link);
  const there = useStore(reachable);
  const heard = useStore(heardAt);
  return heard !== 0 && (!there || state === 'stale' || state === 'lost');
}

/** Shows that the gateway is unresponsive, and the age of the data. */
function StaleBanner() {
  const heard = useStore(heardAt);
  const [now, setNow] = useState(Date.now());
  useEffect(() => {
    const timer = setInterval(() => setNow(Date.now()), 1000);
    return () => clearInterval(timer);
  }, []);
  const age = duration(Math.max(0, now - heard));
  return (
    <div class="stale-banner" role="alert">
      <b>{t('The gateway does not answer.')}</b>
      <span>
        {t('The data shown is {n} old. The page updates by itself when the gateway responds again.', { n: age })}
      </span>
    </div>
  );
}

function Header({ user }: { readonly user: MeJson }) {
  return (
    <header class="top">
      <a class="brand" href={hrefOf('overview')} aria-label="Tidegate">
        <Mark />
        <span>Tidegate</span>
      </a>
      <LinkState />
      <span class="spring" />
      <Switches />
      <span class="who" title={t('Role: {role}', { role: t(user.role) })}>
        <b>{user.username}</b>
        <span>{t(user.role)}</span>
      </span>
      {user.via === 'session' && <IconButton icon="out" label={t('Log out')} onClick={leave} />}
    </header>
  );
}

function Console({ user, active }: { readonly user: MeJson; readonly active: boolean }) {
  const at = useStore(place);
  const main = useRef<HTMLElement>(null);
  const pages = usePages(user);
  useNodeWatch(active);
  const current = pages.find(({ id }) => id === at.page) ?? pages[0];
  useEffect(() => {
    if (!active) return;
    const live = new Live();
    return () => live.stop();
  }, [active]);
  useEffect(() => {
    document.title = `${current.title} · Tidegate`;
    main.current?.scrollTo(0, 0);
    document.querySelector('.side [aria-current]')?.scrollIntoView({ block: 'nearest', inline: 'center' });
  }, [current.title, pages.length]);
  useEffect(() => (main.current === null ? undefined : catchFocus(main.current)), []);
  const Page = current.page;
  const stale = useStale();
  return (
    <div class={stale ? 'shell stale' : 'shell'}>
      <button type="button" class="skip" onClick={() => main.current?.focus()}>
        {t('Skip to content')}
      </button>
      <Header user={user} />
      <nav class="side" aria-label={t('Pages')}>
        {pages.map(({ id, title }) => (
          <a key={id} href={hrefOf(id)} aria-current={id === current.id ? 'page' : undefined}>
            <Icon name={id} />
            <span>{title}</span>
          </a>
        ))}
        <a href={`docs/${language.get() === 'zh' ? 'zh/index' : 'index'}.html`} target="_blank" rel="noreferrer">
          <Icon name="docs" />
          <span>{t('Documentation')}</span>
        </a>
      </nav>
      {/* biome-ignore lint/a11y/noNoninteractiveTabindex: what scrolls must be reached without a mouse */}
      <main ref={main} id="main" tabIndex={0}>
        {stale && <StaleBanner />}
        <h1>{current.title}</h1>
        {user.via === 'open' && user.role !== 'admin' && (
          <p class="note">
            {t('Without a login, only root and the account of the gateway are admins. Make a first user as root:')}{' '}
            <code>{FIRST_USER}</code>
          </p>
        )}
        <TrialBanner />
        <Page key={current.id} />
      </main>
    </div>
  );
}

/** The last logged-in user, whose page is preserved while they log in again. */
function useLast(user: MeJson | null | undefined): MeJson | null {
  const last = useRef<MeJson | null>(null);
  if (user !== null && user !== undefined) last.current = user;
  else if (left.get()) last.current = null;
  return last.current;
}

export function App() {
  const user = useStore(me);
  const last = useLast(user);
  // Texts are looked up during rendering, so a language change re-renders everything. What is typed stays.
  useStore(language);
  return (
    <>
      {user === undefined && (
        <div class="waiting" role="status">
          <Mark />
        </div>
      )}
      {/* What was being typed stays there, out of reach, for the same user; another one begins with a new page. */}
      {user !== undefined && last !== null && (
        <div key={`${last.username}/${last.role}`} class={user === null ? 'resting' : 'awake'} inert={user === null}>
          <Console user={last} active={user !== null} />
        </div>
      )}
      {user === null && (last === null ? <LoginPage /> : <LoginAgain />)}
      {user && <SecondThought />}
      <Notices />
    </>
  );
}

function leave(): void {
  logout().catch((error: unknown) => tell(t('You are still logged in: {n}', { n: textOf(error) }), true));
}
