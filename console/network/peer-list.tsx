import type { VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Fault } from '../../src/contract/types/demo-topology.js';
import type { ClusterPeer } from '../../src/contract/types/diagnostics.js';
import { useFingerprint } from '../auth/security-status.js';
import type { PageProps } from '../base/page-props.js';
import { amend, href } from '../base/route.js';
import { Sign } from '../base/status-icon.js';
import { lasting, listed, many } from '../base/format.js';
import { FEW } from '../visualization/peer-map.js';
import type { Arrival, MapPeer } from '../visualization/model.js';
import { absenceOf, storyOf } from '../visualization/timeline.js';
import { answering, namesById } from './peer-conditions.js';
import type { NamedLink } from './links.js';
import { PeerActions } from './peer-actions.js';
import { idOf } from './use-selected-write.js';

interface Props extends PageProps {
  readonly peers: readonly (ClusterPeer & MapPeer)[];
  readonly links: readonly NamedLink[];
  readonly arrivals: readonly Arrival[];
  readonly open: string | undefined;
  readonly injectFault: (fault: Fault) => void;
}

/** All that the map has, in words. Of many peers only those that need a look, until all are asked for. */
export function Peers(props: Props): VNode {
  const { peers, clusterStatus, open } = props;
  const [wantsAll, setWantsAll] = useState(false);
  const shown = peers.filter(
    ({ id, note }) =>
      wantsAll || peers.length <= FEW || note !== undefined || id === open || id === clusterStatus.self,
  );
  return (
    <section aria-label="Peers">
      <h2>
        Peers{' '}
        <span>
          {answering(clusterStatus).length} of {peers.length} answer
        </span>
      </h2>
      <ul>
        {shown.map((peer) => (
          <li key={peer.id}>
            <button
              class="row"
              aria-expanded={peer.id === open}
              onClick={() => amend({ peer: peer.id === open ? undefined : peer.name })}
            >
              <Sign state={peer.state} />
              <b>
                {peer.name} {peer.id === clusterStatus.self && <small>this one</small>}
              </b>
              <span class={peer.state === 'sync' ? 'soft' : 'lacks'}>{peer.note ?? 'in sync'}</span>
            </button>
            {peer.id === open && <Opened {...props} peer={peer} />}
          </li>
        ))}
      </ul>
      {peers.length > FEW && (
        <button class="row link" onClick={() => setWantsAll(!wantsAll)}>
          {wantsAll ? 'Hide those in sync' : `Show ${peers.length - shown.length} more, all in sync`}
        </button>
      )}
    </section>
  );
}

function Opened(props: Props & { readonly peer: ClusterPeer }): VNode {
  const { peer, clusterStatus, links, arrivals, injectFault } = props;
  const { id, name, url, status, lag } = peer;
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    box.current?.scrollIntoView({ block: 'nearest' });
  }, []);
  const lacking = Object.entries(lag).map(([bucket, count]) => `${many(count, 'write')} in ${bucket}`);
  const writes = status?.writes.map((write) => (
    <a key={idOf(write)} class="link code" href={href(['network'], { peer: name, write: idOf(write) })}>
      {write.key}
    </a>
  ));
  const arrival = arrivals.find((one) => one.peer === id);
  const fingerprint = useFingerprint(props.client, id);
  const terms = {
    Address: url?.startsWith('http') && (
      <a class="link code" href={fingerprint ? url.replace('http:', location.protocol) : url}>
        {url}
      </a>
    ),
    Fingerprint: fingerprint && <code class="fingerprint">{fingerprint}</code>,
    Runs: status && `for ${lasting(status.uptimeMs)}, version ${status.version}`,
    Failure: status?.failure?.message ?? peer.lastError,
    Lacks: lacking.length > 0 ? listed(lacking, Infinity) : status && 'nothing',
    'This write': arrival
      ? storyOf(arrival, namesById(clusterStatus))
      : arrivals.length > 0 && absenceOf(id, props.peers),
    'Wrote last': writes?.[0] && writes,
  };
  return (
    <div class="opened" ref={box}>
      <dl class="terms">
        {Object.entries(terms).map(([term, said]) =>
          said ? (
            <>
              <dt>{term}</dt>
              <dd>{said}</dd>
            </>
          ) : null,
        )}
      </dl>
      <ul class="links" aria-label={`Links of ${name}`}>
        {links
          .filter(({ ends }) => ends.includes(id))
          .map((link) => ({ link, to: link.names[link.ends[0] === id ? 1 : 0] }))
          .sort((a, b) => a.to.localeCompare(b.to, 'en', { numeric: true }))
          .map(({ link, to }) => (
            <li key={to}>
              <span>
                {to} <small>{link.note}</small>
              </span>
              {clusterStatus.demo &&
                listFaults(link).map((fault, i) => (
                  <button
                    key={i}
                    class="link"
                    aria-label={`${fault.do} the link to ${to}`}
                    onClick={() => injectFault(fault)}
                  >
                    {fault.do}
                  </button>
                ))}
            </li>
          ))}
      </ul>
      <PeerActions {...props} />
    </div>
  );
}

function listFaults({ names, state }: NamedLink): Fault[] {
  const links = [names];
  if (state === 'cut') return [{ do: 'heal', links }];
  return [
    { do: 'cut', links },
    state === 'slow' ? { do: 'heal', links } : { do: 'slow', links, delayMs: 100 },
  ];
}
