import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { Fault } from '../../src/contract/demo-fault.ts';
import type { ClusterPeer, ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import { useFingerprint } from '../auth/security-status.tsx';
import { href, type PageProps, updateQuery } from '../base/route.ts';
import { StatusIcon } from '../base/status-icon.tsx';
import { formatElapsed, formatList, pluralize } from '../../src/reporting/format.ts';
import { formatWriteWaits } from '../../src/reporting/format-write-waits.ts';
import { formatLabels } from '../../src/model/placement/selectors.ts';
import { MAX_NAMED_PEERS } from '../visualization/peer-map.tsx';
import type { MapArrival, MapPeer } from '../visualization/types.ts';
import { explainAbsence, describeArrival } from '../visualization/timeline.tsx';
import { formatCompleteUpTo } from '../../src/reporting/format-completeness.ts';
import {
  describeSoundPeer,
  listNames,
  listRespondingPeers,
  getNamesById,
} from '../../src/reporting/health/peer-conditions.ts';
import type { NamedLink } from './links.ts';
import { PeerActions } from './peer-actions.tsx';
import { formatWriteId } from './use-selected-write.ts';
import { findConsoleUrl } from '../base/console-url.ts';

interface Props extends PageProps {
  readonly peers: readonly (ClusterPeer & MapPeer)[];
  readonly links: readonly NamedLink[];
  readonly arrivals: readonly MapArrival[];
  /** Whether the selected write should reach a peer. */
  readonly isExpected: (peer: ClusterPeer) => boolean;
  readonly open: string | undefined;
  readonly injectFault: (fault: Fault) => void;
}

/**
 * Lists the peers as a text alternative to the map. In a large cluster, only the peers that need attention
 * are listed until the user expands the list.
 */
export function PeerList(props: Props): VNode {
  const { peers, clusterStatus, open } = props;
  const [wantsAll, setWantsAll] = useState(false);
  const showsAll = wantsAll || peers.length <= MAX_NAMED_PEERS;
  const isNotable = ({ id, note }: MapPeer): boolean =>
    note !== undefined || id === open || id === clusterStatus.self;
  const sound = describeSoundPeer(clusterStatus);
  const shown = showsAll ? peers : peers.filter(isNotable);
  return (
    <section aria-label="Peers">
      <h2>
        Peers{' '}
        <span>
          {listRespondingPeers(clusterStatus).length} of {peers.length} responding
        </span>
      </h2>
      <ul>
        {shown.map((peer) => (
          <li key={peer.id}>
            <button
              class="row"
              aria-expanded={peer.id === open}
              onClick={() => updateQuery({ peer: peer.id === open ? undefined : peer.name })}
            >
              <StatusIcon state={peer.state} />
              <b>
                {peer.name} {peer.zone && <small>{peer.zone} </small>}
                {peer.id === clusterStatus.self && <small>connected</small>}
              </b>
              <span class={peer.state === 'sync' ? 'soft' : 'warning'}>{peer.note ?? sound}</span>
            </button>
            {peer.id === open && <PeerDetails {...props} peer={peer} />}
          </li>
        ))}
      </ul>
      {peers.length > MAX_NAMED_PEERS && (
        <button class="row link" onClick={() => setWantsAll(!wantsAll)}>
          {wantsAll
            ? `Hide peers that are ${sound}`
            : `Show ${peers.length - shown.length} more, all ${sound}`}
        </button>
      )}
    </section>
  );
}

type RecentWrite = NonNullable<ClusterPeer['status']>['writes'][number];

const WriteLink = ({ peer, write }: { readonly peer: string; readonly write: RecentWrite }): VNode => (
  <a class="link code" href={href(['network'], { peer, write: formatWriteId(write) })}>
    {write.key}
  </a>
);

function describeSelectedWrite(peer: ClusterPeer, props: Props): string | undefined {
  const { arrivals, clusterStatus, isExpected, peers } = props;
  const arrival = arrivals.find((candidate) => candidate.peer === peer.id);
  if (arrival) return describeArrival(arrival, getNamesById(clusterStatus));
  if (arrivals.length === 0 || !isExpected(peer)) return undefined;
  return explainAbsence(peer.id, peers);
}

const toLines = (lines: readonly string[]): VNode[] => lines.map((line) => <div key={line}>{line}</div>);

function describeCompleteUpTo(
  { completeUpTo }: ClusterPeer,
  clusterStatus: ClusterStatus,
): ComponentChildren {
  if (completeUpTo === undefined) return undefined;
  if (completeUpTo === null) return formatCompleteUpTo(completeUpTo);
  const { self, clock = Date.now() } = clusterStatus;
  const ownName = getNamesById(clusterStatus).get(self) ?? self;
  return toLines([
    new Date(completeUpTo).toLocaleString(),
    `${formatElapsed(clock - completeUpTo)} ago. ${ownName} has all its earlier writes`,
  ]);
}

function describeMissingWrites(
  { id, lag, status }: ClusterPeer,
  clusterStatus: ClusterStatus,
): string | undefined {
  const missing = Object.entries(lag).map(([bucket, count]) => `${pluralize(count, 'write')} in ${bucket}`);
  if (missing.length > 0) return formatList(missing, Infinity);
  if (!status) return undefined;
  const silent = clusterStatus.peers.filter((other) => other.id !== id && !other.status);
  return silent.length === 0 ? 'nothing' : `possibly writes of ${formatList(listNames(silent))}`;
}

function getRemoteName({ ends, names }: NamedLink, ownId: string): string {
  const [first, second] = names;
  return ends[0] === ownId ? second : first;
}

function PeerDetails(props: Props & { readonly peer: ClusterPeer }): VNode {
  const { peer, clusterStatus, links, injectFault } = props;
  const { id, name, status } = peer;
  const ownUrl = id === clusterStatus.self ? location.origin : undefined;
  const url = findConsoleUrl(peer.url, location.origin) ?? ownUrl;
  const box = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => {
    box.current?.scrollIntoView({ block: 'nearest' });
  }, []);
  const writes = status?.writes.map((write) => (
    <WriteLink key={formatWriteId(write)} peer={name} write={write} />
  ));
  const fingerprint = useFingerprint(props.client, id);
  const address = fingerprint ? url?.replace('http:', location.protocol) : url;
  const details = {
    Address: address && (
      <a class="link code" href={address}>
        {address}
      </a>
    ),
    Fingerprint: fingerprint && <code class="fingerprint">{fingerprint}</code>,
    Labels: formatLabels(status?.labels).join(' '),
    Buckets: clusterStatus.placement && formatList(Object.keys(status?.buckets ?? {}), Infinity),
    Uptime: status && `${formatElapsed(status.uptimeMs)}, version ${status.version}`,
    Failure: status?.failure?.message ?? peer.lastError,
    Missing: describeMissingWrites(peer, clusterStatus),
    'Complete up to': describeCompleteUpTo(peer, clusterStatus),
    'Writes wait for': status?.writeWaits && toLines(formatWriteWaits(status.writeWaits)),
    'This write': describeSelectedWrite(peer, props),
    'Latest writes': writes?.length ? writes : undefined,
  };
  const ownLinks = links
    .filter(({ ends }) => ends.includes(id))
    .map((link) => ({ link, to: getRemoteName(link, id) }))
    .sort((a, b) => a.to.localeCompare(b.to, 'en', { numeric: true }));
  return (
    <div class="peer-details" ref={box}>
      <DefinitionList details={details} />
      <ul class="links" aria-label={`Links of ${name}`}>
        {ownLinks.map(({ link, to }) => (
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

/** Lists each term that has a description. */
const DefinitionList = ({ details }: { readonly details: Record<string, ComponentChildren> }): VNode => (
  <dl class="definitions">
    {Object.entries(details).map(([term, description]) =>
      description ? (
        <>
          <dt>{term}</dt>
          <dd>{description}</dd>
        </>
      ) : null,
    )}
  </dl>
);

function listFaults({ names, state }: NamedLink): Fault[] {
  const links = [names];
  if (state === 'cut') return [{ do: 'heal', links }];
  return [
    { do: 'cut', links },
    state === 'slow' ? { do: 'heal', links } : { do: 'slow', links, delayMs: 100 },
  ];
}
