import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../src/contract/schemas/diagnostics.js';
import { LoginPage, LogOut } from './auth/login.js';
import { InsecureWarning } from './auth/security-status.js';
import { RumeurError } from '../src/model/base/errors.js';
import { Dialog } from './base/dialog.js';
import { useKeys } from './base/hooks.js';
import { updateQuery, href, useRoute } from './base/route.js';
import { getSessionProof } from './base/login-session.js';
import { StatusIcon } from './base/status-icon.js';
import { useClusterStatus } from './use-cluster-status.js';
import { DataPage } from './data/page.js';
import { MetricsPage } from './metrics/page.js';
import { NetworkPage } from './network/page.js';
import { SimulatePage } from './simulate/page.js';

const PAGES = [
  { id: 'network', title: 'Network', Page: NetworkPage },
  { id: 'data', title: 'Data', Page: DataPage },
  { id: 'measures', title: 'Measures', Page: MetricsPage },
  { id: 'simulate', title: 'Simulate', Page: SimulatePage },
] as const;

const KEYS = [
  ['1 2 3 4', 'Network, Data, Measures, Simulate'],
  ['W', 'write something'],
  ['/', 'find keys by their beginning'],
  ['Space', 'play or pause the write that is shown'],
  ['← →', 'one arrival back or on'],
  ['Tab Enter', 'go through the peers, open one'],
  ['Esc', 'close'],
] as const;

export function App(): VNode {
  const [refusal, setRefusal] = useState<RumeurError | undefined>(undefined);
  // Where anybody may look, one comes to it by a link.
  const isWanted = useRoute().path[0] === 'login' && getSessionProof() === undefined;
  return refusal || isWanted ? <LoginPage refusal={refusal} /> : <Pages onRefused={setRefusal} />;
}

function Pages({ onRefused }: { readonly onRefused: (refusal: RumeurError) => void }): VNode {
  const route = useRoute();
  const { value: polled, error } = useClusterStatus(route.query['at']);
  const { id, title, Page } = PAGES.find((page) => page.id === route.path[0]) ?? PAGES[0];
  const [isHelping, setHelping] = useState(false);
  useShortcuts(id, () => setHelping(true));
  useLayoutEffect(() => void (document.title = `${title} · Rumeur`), [title]);
  useLayoutEffect(() => {
    scrollTo(0, 0);
  }, [id]);
  useLayoutEffect(() => {
    if (error instanceof RumeurError && ['UNAUTHENTICATED', 'FORBIDDEN'].includes(error.code))
      onRefused(error);
  }, [error]);
  const isLost = error !== undefined && (id !== 'simulate' || !polled);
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
          <LogOut />
          <ThemeSwitch chosen={route.query['theme']} />
          <button class="icon" aria-label="Keys" onClick={() => setHelping(true)}>
            ?
          </button>
        </div>
      </header>
      <main>
        {polled && !polled.clusterStatus.demo && <InsecureWarning client={polled.client} />}
        {isLost && <ConnectionLost why={error.message} />}
        {/* What was typed there is kept. */}
        <div hidden={isLost}>{polled && <Page route={route} {...polled} />}</div>
      </main>
      {isHelping && <Help onClose={() => setHelping(false)} />}
    </>
  );
}

const Help = ({ onClose }: { readonly onClose: () => void }): VNode => (
  <Dialog title="Keys" onClose={onClose}>
    <dl class="terms">
      {KEYS.map(([keys, does]) => (
        <>
          <dt>
            {keys.split(' ').map((key) => (
              <kbd key={key}>{key}</kbd>
            ))}
          </dt>
          <dd>{does}</dd>
        </>
      ))}
    </dl>
    <button class="btn">Close</button>
  </Dialog>
);

function useShortcuts(page: string, help: () => void): void {
  const [wanted, setWanted] = useState<string | undefined>(undefined);
  const go = (to: string, field?: string) => (): void => {
    if (to !== page) location.assign(href([to]));
    setWanted(field);
  };
  useKeys({
    ...Object.fromEntries(PAGES.map(({ id }, i) => [i + 1, go(id)])),
    w: go('network', '#write input'),
    '/': go('data', '#find'),
    '?': help,
  });
  useLayoutEffect(() => {
    const field = wanted === undefined ? null : document.querySelector<HTMLInputElement>(wanted);
    if (!field) return;
    field.focus();
    field.select();
    setWanted(undefined);
  });
}

function PeerSelector({
  clusterStatus: { self, peers, demo },
}: {
  readonly clusterStatus: ClusterStatus;
}): VNode {
  const own = peers.find(({ id }) => id === self)?.name;
  if (!demo)
    return (
      <span>
        at <b>{own}</b>
      </span>
    );
  return (
    <select
      aria-label="The peer that this page asks"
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

/** That of the system, unless the address names one. */
function ThemeSwitch({ chosen = '' }: { readonly chosen: string | undefined }): VNode {
  useLayoutEffect(() => document.documentElement.setAttribute('data-theme', chosen), [chosen]);
  const change = (): void => {
    const other = matchMedia('(prefers-color-scheme: dark)').matches ? 'light' : 'dark';
    updateQuery({ theme: chosen === other ? undefined : other });
  };
  return (
    <button class="icon" aria-label="Light or dark" onClick={change}>
      <svg width="16" height="16" aria-hidden="true">
        <path fill-rule="evenodd" d="M8 1a7 7 0 1 1 0 14A7 7 0 1 1 8 1zm0 1.5a5.5 5.5 0 0 0 0 11z" />
      </svg>
    </button>
  );
}

/** What was true a while ago is not shown as if it were now. */
const ConnectionLost = ({ why }: { readonly why: string }): VNode => (
  <div class="headline" role="alert">
    <StatusIcon state="down" size={28} />
    <div>
      <h1>This page has lost its peer</h1>
      <p>It keeps trying ({why}). Every other peer has the same console, at its own address.</p>
    </div>
  </div>
);
