// Draws the frame around all pages: navigation, login, language, theme, and the broker's health in the browser's tab.

import { render } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Overview, Session } from '../api.ts';
import { merged } from './merge-problems.ts';
import { ClusterPage } from './pages/cluster.tsx';
import { DeadLettersPage } from './pages/dead-letters.tsx';
import { EventsPage } from './pages/events.tsx';
import { GroupPage, GroupsPage } from './pages/groups.tsx';
import { MessagePage } from './pages/message.tsx';
import { MessagesPage } from './pages/messages.tsx';
import { loadOverview, OverviewPage } from './pages/overview.tsx';
import { QuotasPage } from './pages/quotas.tsx';
import { TopicPage, TopicsPage } from './pages/topics.tsx';
import { WaitingPage } from './pages/waiting.tsx';
import { Card, Failure } from './parts/basics.tsx';
import { Dialog, Form, InputField } from './parts/forms.tsx';
import { isNote } from './parts/problems.tsx';
import { get, type Loaded, NO_ANSWER, post, Shared, usePolling } from './requests.ts';
import { currentRoute, link } from './route.ts';
import { save, saved } from './saved.ts';
import { isChinese, t } from './text.ts';

const TABS = ['Overview', 'Topics', 'Groups', 'Messages', 'Waiting', 'Cluster', 'Quotas', 'Events'] as const;
const LOGO = 'M3 21V5h18v16M12 5v6M9 11h6v5H9z';
const HEALTH_COLOURS = { good: '#14a38b', warn: '#e69500', bad: '#e5484d' };
const PAGES = new Map(
  Object.entries({
    topics: TopicsPage,
    topic: TopicPage,
    groups: GroupsPage,
    group: GroupPage,
    'dead-letters': DeadLettersPage,
    messages: MessagesPage,
    message: MessagePage,
    waiting: WaitingPage,
    cluster: ClusterPage,
    quotas: QuotasPage,
    events: EventsPage,
  }),
);

const systemIsDark = matchMedia('(prefers-color-scheme: dark)');
const isDark = () => (saved('theme') === '' ? systemIsDark.matches : saved('theme') === 'dark');
const focusMain = () => document.querySelector('main')?.focus({ preventScroll: true });

function App() {
  const [paused, setPaused] = useState(false);
  const [afterLogin, setAfterLogin] = useState<{ action(): void }>();
  const { data: session, error } = usePolling<Session>('', () => get('session', {}), 5000);
  const mayRead = session?.broker !== undefined;
  const reader = useReader(session);
  const { page, query } = currentRoute();
  const overview = usePolling<Overview | undefined>(
    `${reader !== undefined} ${query.member}`,
    async (last) => (reader ? loadOverview(last, query.member) : undefined),
    paused ? 0 : 1000,
  );
  const Page = PAGES.get(page);
  const subject = JSON.stringify([page, query.name, page === 'message' && query]);
  useLayoutEffect(() => {
    scrollTo(0, 0);
    if (session !== undefined) focusMain();
  }, [subject]);
  const brokers = overview.data?.cluster?.groups.map(({ name }) => name) ?? [];
  const asUser = (action: () => void) => (session?.user === undefined ? setAfterLogin({ action }) : action());
  const logIn = () => setAfterLogin({ action() {} });
  const hasLapsed = reader !== undefined && !mayRead;
  const closeLogin = () => {
    setAfterLogin(undefined);
    if (hasLapsed) change('token', '');
  };
  const loggedIn = () => {
    setAfterLogin(undefined);
    afterLogin?.action();
  };
  return (
    <Shared.Provider value={{ paused, brokers, home: reader?.broker?.name ?? '', asUser, logIn }}>
      <button type="button" class="skip" onClick={focusMain}>
        {t('Skip to content')}
      </button>
      <header>
        <a class="brand" href="#/">
          <svg viewBox="0 0 24 24" aria-hidden="true">
            <path d={LOGO} />
          </svg>
          Gantry
        </a>
        {mayRead && <Tabs page={Page ? page : 'overview'} />}
        <div class="tools">
          {mayRead && <Health name={session.broker!.name} overview={overview} paused={paused} onPause={setPaused} />}
          <Preferences />
          {mayRead && <Account session={session} onLogin={logIn} />}
        </div>
      </header>
      <main tabIndex={-1} key={`${subject} ${reader?.acl && reader.user}`} hidden={hasLapsed}>
        {session === undefined && <Failure error={error} />}
        {session && !reader && (
          <div class="narrow">
            <Card title={t('Log in')}>
              <Login session={session} onDone={loggedIn} />
            </Card>
          </div>
        )}
        {reader && (Page ? <Page query={query} /> : <OverviewPage loaded={overview} broker={reader.broker!} />)}
      </main>
      <footer>{t('Keys: 1 to 8 open the pages, / searches, Esc closes.')}</footer>
      {(afterLogin || hasLapsed) && session && (
        <Dialog title={t('Log in')} onClose={closeLogin}>
          {hasLapsed && <p class="notice">{t('Your login has ended. Log in again to go on where you were.')}</p>}
          <Login session={session} onDone={loggedIn} />
        </Dialog>
      )}
    </Shared.Provider>
  );
}

/**
 * Returns the session for which the page is drawn. If a login ends by itself, that is the session before, so that open
 * forms keep what was typed. The page is hidden meanwhile.
 */
function useReader(session: Session | undefined): Session | undefined {
  const reader = useRef<Session | undefined>(undefined);
  if (session?.broker !== undefined) reader.current = session;
  else if (saved('token') === '') reader.current = undefined;
  return reader.current;
}

function Tabs({ page }: { page: string }) {
  return (
    <nav>
      {TABS.map((tab) => (
        <a
          key={tab}
          href={link(tab.toLowerCase())}
          aria-current={tab.toLowerCase().startsWith(page) ? 'page' : undefined}
        >
          {t(tab)}
        </a>
      ))}
    </nav>
  );
}

function Health(props: {
  name: string;
  overview: Loaded<Overview | undefined>;
  paused: boolean;
  onPause(paused: boolean): void;
}) {
  const { name, overview, paused, onPause } = props;
  const problems = merged(overview.data?.problems ?? []).filter((problem) => !isNote(problem)).length;
  const health =
    overview.error === NO_ANSWER ? 'bad' : problems > 0 || overview.error || overview.data?.missing ? 'warn' : 'good';
  useEffect(() => {
    document.title = `${problems > 0 ? `(${problems}) ` : ''}${name} · Gantry`;
    const path = `<path d="${LOGO}" fill="none" stroke-width="3" stroke="${HEALTH_COLOURS[health]}"/>`;
    const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 24 24">${path}</svg>`;
    document.querySelector('link[rel=icon]')!.setAttribute('href', `data:image/svg+xml,${encodeURIComponent(icon)}`);
  }, [name, problems, health]);
  return (
    <button type="button" title={t('Pause or resume updates')} onClick={() => onPause(!paused)}>
      <i class={`dot ${paused ? '' : health}`} />
      {t(paused ? 'Paused' : health === 'bad' ? 'Offline' : 'Live')}
    </button>
  );
}

function Preferences() {
  const theme = t(isDark() ? 'Light theme' : 'Dark theme');
  return (
    <>
      <button type="button" onClick={() => change('language', isChinese() ? 'en' : 'zh')}>
        {isChinese() ? 'EN' : '中文'}
      </button>
      <button
        type="button"
        aria-label={theme}
        title={theme}
        onClick={() => change('theme', isDark() ? 'light' : 'dark')}
      >
        <i class="half-disc" />
      </button>
    </>
  );
}

function Account({ session, onLogin }: { session: Session; onLogin(): void }) {
  if (session.user === undefined) {
    return (
      <button type="button" onClick={onLogin}>
        {t('Log in')}
      </button>
    );
  }
  const forget = () => change('token', '');
  return (
    <button type="button" title={session.user} onClick={() => post('logout', {}).then(forget, forget)}>
      {t('Log out')}
    </button>
  );
}

function Login({ session, onDone }: { session: Session; onDone(): void }) {
  const logIn = async (values: object) => {
    change('token', (await post('login', values)).token);
    onDone();
  };
  return (
    <Form action={t('Log in')} onSubmit={logIn}>
      <p class="muted">
        {session.acl
          ? t('Use your access key and secret key of this broker.')
          : t('Use the password that Gantry printed at its start, or the one in GANTRY_DASHBOARD_PASSWORD.')}
      </p>
      {session.acl && <InputField label={t('User')} name="user" autocomplete="username" required />}
      <InputField label={t('Password')} name="password" type="password" autocomplete="current-password" required />
    </Form>
  );
}

function onKey(event: KeyboardEvent): void {
  if (event.ctrlKey || event.metaKey || event.altKey || document.querySelector('dialog[open]')) return;
  if ((event.target as Element).matches('input, select, textarea')) {
    if (event.key === 'Escape') focusMain();
    return;
  }
  const tab = TABS[Number(event.key) - 1];
  if (tab !== undefined) location.hash = link(tab.toLowerCase());
  if (event.key !== '/') return;
  event.preventDefault();
  if (document.querySelector('search') === null) {
    location.hash = link('messages');
    draw();
  }
  document.querySelector<HTMLElement>('search input')?.focus();
}

function change(...setting: Parameters<typeof save>): void {
  save(...setting);
  draw();
}

function draw(): void {
  document.documentElement.lang = isChinese() ? 'zh-CN' : 'en';
  document.documentElement.dataset.theme = isDark() ? 'dark' : 'light';
  render(<App />, document.getElementById('app')!);
}

addEventListener('keydown', onKey);
addEventListener('hashchange', draw);
addEventListener('storage', draw);
systemIsDark.addEventListener('change', draw);
draw();
