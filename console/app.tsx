import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../src/contract/schemas/diagnostics.ts';
import { LoginPage, LogOut } from './auth/login-page.tsx';
import { InsecureWarning } from './auth/security-status.tsx';
import { RumeurError } from '../src/model/base/errors.ts';
import { Dialog } from './base/dialog.tsx';
import { useKeys } from './base/hooks.ts';
import { updateQuery, href, useRoute } from './base/route.ts';
import { getLoginProof } from './base/login.ts';
import { StatusIcon } from './base/status-icon.tsx';
import { LateFailures } from './base/use-action.tsx';
import { useClusterStatus } from './use-cluster-status.ts';
import { ClientsPage } from './clients/clients-page.tsx';
import { DataPage } from './data/data-page.tsx';
import { MetricsPage } from './metrics/metrics-page.tsx';
import { NetworkPage } from './network/network-page.tsx';
import { SimulatePage } from './simulate/simulate-page.tsx';

const PAGES = [
  { id: 'network', title: 'Network', Page: NetworkPage },
  { id: 'data', title: 'Data', Page: DataPage },
  { id: 'metrics', title: 'Metrics', Page: MetricsPage },
  { id: 'clients', title: 'Clients', Page: ClientsPage },
  { id: 'simulate', title: 'Simulate', Page: SimulatePage },
] as const;

const SHORTCUTS = [
  ['1 2 3 4 5', 'Network, Data, Metrics, Clients, Simulate'],
  ['W', 'write a value'],
  ['/', 'search keys by prefix'],
  ['Space', 'play or pause the selected write'],
  ['← →', 'go to the previous or next arrival'],
  ['Tab Enter', 'move between peers, open a peer'],
  ['Esc', 'close'],
] as const;

export function App(): VNode {
  const [refusal, setRefusal] = useState<RumeurError | undefined>(undefined);
  // The user can also open the login page through a link. This is needed because a peer that allows anonymous
  // access never asks for a login.
  const isLoginRequested = useRoute().path[0] === 'login' && getLoginProof() === undefined;
  return refusal || isLoginRequested ? <LoginPage refusal={refusal} /> : <Pages onRefused={setRefusal} />;
}

function Pages({ onRefused }: { readonly onRefused: (refusal: RumeurError) => void }): VNode {
  const route = useRoute();
  const { value: polled, error } = useClusterStatus(route.query['at']);
  const { id, title, Page } = PAGES.find((page) => page.id === route.path[0]) ?? PAGES[0];
  const [isHelpOpen, setHelpOpen] = useState(false);
  useShortcuts(id, () => setHelpOpen(true));
  useLayoutEffect(() => {
    document.title = `${title} · Rumeur`;
  }, [title]);
  useLayoutEffect(() => {
    scrollTo(0, 0);
  }, [id]);
  useLayoutEffect(() => {
    if (error instanceof RumeurError && ['UNAUTHENTICATED', 'FORBIDDEN'].includes(error.code)) {
      onRefused(error);
    }
  }, [error]);
  // A simulation runs in the browser, so it continues without the peer.
  const showsSimulation = id === 'simulate' && polled !== undefined;
  const isLost = error !== undefined && !showsSimulation;
  return (
    <>
      <header class="top">
        <a class="brand" href={href(['network'])}>
          <svg width="22" height="22" aria-hidden="true">
            <circle cx="5" cy="11" r="4" />
            <path d="M11.5 5.5a8 8 0 0 1 0 11M16 2.5a13 13 0 0 1 0 17" />
          </svg>
          Rumeur
        </a>
        <nav aria-label="Pages">
          {PAGES.map((page) => (
            <a key={page.id} href={href([page.id])} aria-current={page.id === id ? 'page' : undefined}>
              {page.title}
            </a>
          ))}
        </nav>
        <div class="here">
          {polled && <PeerSelector clusterStatus={polled.clusterStatus} />}
          <a class="docs" href="docs">
            API docs
          </a>
          <LogOut />
          <ThemeSwitch chosen={route.query['theme']} />
          <button class="icon" aria-label="Keyboard shortcuts" onClick={() => setHelpOpen(true)}>
            ?
          </button>
        </div>
      </header>
      <main>
        <LateFailures />
        {polled && !polled.clusterStatus.demo && <InsecureWarning client={polled.client} />}
        {isLost && <ConnectionLost reason={error.message} />}
        {/* Hide the page instead of unmounting it, to keep the user's input. */}
        <div hidden={isLost}>{polled && <Page route={route} {...polled} />}</div>
        <DocsNote />
      </main>
      {isHelpOpen && <Help onClose={() => setHelpOpen(false)} />}
    </>
  );
}

/** The link is relative, because a peer that shares an HTTP server has a path prefix. */
const DocsNote = (): VNode => (
  <p class="docs-note soft">
    This peer serves its{' '}
    <a class="link" href="docs">
      API reference
    </a>
    . The guides are in the folder <code>docs/guides</code> of the Rumeur package. In a clone,{' '}
    <code>npm run docs</code> serves them as a site.
  </p>
);

const Help = ({ onClose }: { readonly onClose: () => void }): VNode => (
  <Dialog title="Keyboard shortcuts" onClose={onClose}>
    <dl class="definitions">
      {SHORTCUTS.map(([keys, action]) => (
        <>
          <dt>
            {keys.split(' ').map((key) => (
              <kbd key={key}>{key}</kbd>
            ))}
          </dt>
          <dd>{action}</dd>
        </>
      ))}
    </dl>
    <button class="btn">Close</button>
  </Dialog>
);

function useShortcuts(page: string, help: () => void): void {
  const [focusSelector, setFocusSelector] = useState<string | undefined>(undefined);
  const go = (to: string, field?: string): void => {
    if (to !== page) location.assign(href([to]));
    setFocusSelector(field);
  };
  const digitShortcuts = Object.fromEntries(PAGES.map(({ id }, i) => [i + 1, () => go(id)]));
  useKeys({
    ...digitShortcuts,
    w: () => go('network', '#write input'),
    '/': () => go('data', '#find'),
    '?': help,
  });
  // Runs after every render, because the field exists only once its page has opened.
  useLayoutEffect(() => {
    if (focusSelector === undefined) return;
    const field = document.querySelector<HTMLInputElement>(focusSelector);
    if (!field) return;
    field.focus();
    field.select();
    setFocusSelector(undefined);
  });
}

function PeerSelector({
  clusterStatus: { self, peers, demo },
}: {
  readonly clusterStatus: ClusterStatus;
}): VNode {
  const own = peers.find(({ id }) => id === self)?.name;
  if (!demo) {
    return (
      <span class="peer-name" title={own}>
        at <b>{own}</b>
      </span>
    );
  }
  return (
    <select
      aria-label="Connected peer"
      value={own}
      onChange={({ currentTarget }) => updateQuery({ at: currentTarget.value })}
    >
      {demo.peers.map(({ name, state }) => (
        <option key={name} value={name} disabled={state !== 'running'}>
          at {name}
        </option>
      ))}
    </select>
  );
}

/** Toggles the theme. The system theme applies unless the URL specifies one. */
function ThemeSwitch({ chosen = '' }: { readonly chosen: string | undefined }): VNode {
  useLayoutEffect(() => document.documentElement.setAttribute('data-theme', chosen), [chosen]);
  const change = (): void => {
    const systemIsDark = matchMedia('(prefers-color-scheme: dark)').matches;
    const opposite = systemIsDark ? 'light' : 'dark';
    updateQuery({ theme: chosen === opposite ? undefined : opposite });
  };
  return (
    <button class="icon" aria-label="Toggle dark mode" onClick={change}>
      <svg width="16" height="16" aria-hidden="true">
        <path fill-rule="evenodd" d="M8 1a7 7 0 1 1 0 14A7 7 0 1 1 8 1zm0 1.5a5.5 5.5 0 0 0 0 11z" />
      </svg>
    </button>
  );
}

/**
 * Replaces the page while the connection is lost, so that the user does not mistake stale data for current
 * data.
 */
const ConnectionLost = ({ reason }: { readonly reason: string }): VNode => (
  <div class="headline" data-severity="error" role="alert">
    <StatusIcon state="down" size={28} />
    <div>
      <h1>Connection to the peer lost</h1>
      <p>Reconnecting ({reason}). You can also open the console at any other peer's address.</p>
    </div>
  </div>
);
