import type { VNode } from 'preact';
import { useMemo } from 'preact/hooks';
import type { Fault } from '../../src/contract/demo-fault.ts';
import type { ClusterPeer, ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import { isConnectorsBucket } from '../../src/model/placement/stored-names.ts';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import { ConsoleClient } from '../base/client.ts';
import { Hint } from '../base/hint.tsx';
import { useKeys } from '../base/hooks.ts';
import { href, type PageProps, updateQuery } from '../base/route.ts';
import { StatusIcon } from '../base/status-icon.tsx';
import { PeerMap } from '../visualization/peer-map.tsx';
import type { MapLink } from '../visualization/types.ts';
import { usePlayhead } from '../visualization/playhead.ts';
import { Timeline } from '../visualization/timeline.tsx';
import {
  getPeerCondition,
  findPartitions,
  getNamesById,
  type LeaderBucketView,
  listLeaderBuckets,
  sortByZone,
} from '../../src/reporting/health/peer-conditions.ts';
import { BackupAge } from './backup-age.tsx';
import { isKnownTarget } from '../../src/reporting/health/bucket-checks.ts';
import { ConnectorList } from './connector-list.tsx';
import { DemoChecklist } from './demo-checklist.tsx';
import { runHealthChecks } from '../../src/reporting/health/health-checks.ts';
import type { HealthFinding, Remedy } from '../../src/reporting/health/health-finding.ts';
import { LeaderBuckets } from './leader-status.tsx';
import { listLinks } from './links.ts';
import { PeerList } from './peer-list.tsx';
import { useSelectedWrite } from './use-selected-write.ts';
import { RecentWrites } from './recent-writes.tsx';
import { WriteOutcome } from './write-outcome.tsx';

const PLAYBACK_MS = 2_600;

export function NetworkPage(props: PageProps): VNode {
  const { clusterStatus, route } = props;
  const playhead = usePlayhead(PLAYBACK_MS);
  const { trace, arrivals, outcome, error, show } = useSelectedWrite(props, playhead);
  const action = useAction();
  const view = useMemo(() => buildMapView(clusterStatus), [clusterStatus]);
  const { findings, links, leaderBuckets } = view;
  const writer = getNamesById(clusterStatus).get(trace?.by ?? '');
  const absence = outcome?.verdict === 'lost' && writer !== undefined ? 'skipped' : outcome?.verdict;
  const peers = view.peers.map((peer) => ({
    ...peer,
    absence: trace?.unrecordedAt?.includes(peer.id) ? absence : undefined,
  }));
  const open = peers.find(({ name }) => name === route.query['peer']);
  const isExpected = (peer: ClusterPeer): boolean =>
    trace?.arrivals.some((arrival) => arrival.peer === peer.id) === true ||
    isKnownTarget(clusterStatus, peer, trace?.bucket ?? '');
  const injectFault = (fault: Fault): void =>
    action.run(() => pickFaultClient(fault, props).call('fault', [fault]));
  const toggleLinks = (touched: readonly MapLink[], by: 'click' | 'line'): void => {
    const heals = by === 'click' && touched.some(({ state }) => state === 'cut' || state === 'slow');
    const named = links.filter((link) => touched.includes(link)).map(({ names }) => names);
    if (named.length > 0) injectFault({ do: heals ? 'heal' : 'cut', links: named });
  };
  useKeys({ Escape: () => updateQuery({ peer: undefined, write: undefined, key: undefined }) });
  return (
    <>
      <Headline findings={findings} injectFault={injectFault} />
      <ErrorMessage error={action.error ?? error} />
      <div class="columns">
        {/* The write form comes first, so that it is visible without scrolling on a phone. */}
        <div class="side">
          <RecentWrites {...props} selected={trace} onWritten={show} />
        </div>
        <div class="main-column">
          {clusterStatus.demo && <DemoTools injectFault={injectFault} />}
          <PeerMap
            {...{ peers, links, arrivals, head: playhead }}
            open={open?.id}
            onPeer={({ name }) => updateQuery({ peer: name === open?.name ? undefined : name })}
            onLinks={clusterStatus.demo && toggleLinks}
          />
          {trace ? (
            <Timeline
              peers={peers.filter(isExpected)}
              {...{ arrivals, head: playhead }}
              remark={outcome && <WriteOutcome trace={trace} outcome={outcome} />}
            >
              <code class="subject">{trace.key ?? trace.version}</code>{' '}
              {writer !== undefined && <span class="soft">changed by {writer},</span>}
            </Timeline>
          ) : (
            <p class="timeline soft">This timeline shows how a write spreads.</p>
          )}
          <LeaderBuckets views={leaderBuckets} open={open?.id} />
          {clusterStatus.connectors && <ConnectorList connectors={clusterStatus.connectors} />}
        </div>
        <div class="side">
          <PeerList {...props} {...{ peers, links, arrivals, injectFault, isExpected }} open={open?.id} />
          <BackupAge clusterStatus={clusterStatus} />
          {clusterStatus.demo && <DemoChecklist clusterStatus={clusterStatus} demo={clusterStatus.demo} />}
        </div>
      </div>
    </>
  );
}

function DemoTools({ injectFault }: { readonly injectFault: (fault: Fault) => void }): VNode {
  return (
    <div class="tools">
      <small>Demo: drag across links to cut them</small>
      <button class="btn small" onClick={() => injectFault({ do: 'slow', delayMs: 100 })}>
        Slow all by 100 ms
      </button>
      <button class="btn small" onClick={() => injectFault({ do: 'heal' })}>
        Heal all
      </button>
    </div>
  );
}

function buildMapView(clusterStatus: ClusterStatus) {
  const groups = findPartitions(clusterStatus);
  const leaderBuckets = listLeaderBuckets(clusterStatus, groups);
  const peers = sortByZone(clusterStatus.peers).map((peer) => ({
    ...peer,
    note: describeDuties(peer, leaderBuckets, clusterStatus),
    ...getPeerCondition(peer, clusterStatus, groups),
  }));
  return { findings: runHealthChecks(clusterStatus), peers, links: listLinks(clusterStatus), leaderBuckets };
}

/** Omits the state bucket of connectors, because its leader need not be the peer that runs them. */
function describeDuties(
  peer: ClusterPeer,
  leaderBuckets: readonly LeaderBucketView[],
  { connectors }: ClusterStatus,
): string | undefined {
  const led = leaderBuckets.filter(({ leader, bucket }) => leader === peer && !isConnectorsBucket(bucket));
  const running = (connectors ?? []).filter(
    ({ runner, state }) => runner === peer.name && state !== 'stopped',
  );
  const duties = [];
  if (led.length > 0) duties.push(`leads ${led.map(({ bucket }) => bucket).join(', ')}`);
  if (running.length > 0) duties.push(`runs ${running.map(({ name }) => name).join(', ')}`);
  return duties.length > 0 ? duties.join('; ') : undefined;
}

/**
 * Chooses the peer to send a fault request to. If the fault targets the peer that the console is connected
 * to, another running peer is chosen, because a stopped peer cannot send a confirmation.
 */
function pickFaultClient(fault: Fault, { client, clusterStatus }: PageProps): ConsoleClient {
  if (!('peer' in fault)) return client;
  const ownName = getNamesById(clusterStatus).get(clusterStatus.self);
  if (fault.peer !== ownName) return client;
  const standIn = clusterStatus.demo?.peers.find(
    ({ name, state }) => name !== fault.peer && state === 'running',
  );
  return standIn ? ConsoleClient.at(standIn.url) : client;
}

const SEVERITY_LABELS = { error: 'Error', warning: 'Warning' };

/** Names the severity, for readers who do not see its colour. */
const Severity = ({ finding: { severity } }: { readonly finding: HealthFinding }): VNode | null =>
  severity ? <b class="severity">{SEVERITY_LABELS[severity]}: </b> : null;

function Headline({
  findings,
  injectFault,
}: {
  readonly findings: readonly [HealthFinding, ...HealthFinding[]];
  readonly injectFault: (fault: Fault) => void;
}): VNode {
  const [worst, ...others] = findings;
  return (
    <>
      <div class="headline" data-severity={worst.severity}>
        <StatusIcon state={worst.state} size={28} />
        <div>
          <div class="title">
            <Severity finding={worst} />
            <h1>{worst.sentence}</h1>
          </div>
          <p>
            <Hint text={worst.detail} />
          </p>
          {worst.hint !== undefined && (
            <p>
              What to do: <Hint text={worst.hint} />
            </p>
          )}
          <ul class="other-findings">
            {others.map((finding, i) => (
              <li key={i} data-severity={finding.severity}>
                <StatusIcon state={finding.state} size={14} />
                <span>
                  <Severity finding={finding} />
                  {finding.sentence}
                </span>
              </li>
            ))}
          </ul>
        </div>
        {worst.remedy && <RemedyButton remedy={worst.remedy} injectFault={injectFault} />}
      </div>
      {/* Omit the duration, so that screen readers do not announce every update. */}
      <p class="visually-hidden" role="status">
        {worst.sentence.replace(/,( \S+)? for .*/, '')}
      </p>
    </>
  );
}

function RemedyButton({
  remedy,
  injectFault,
}: {
  readonly remedy: Remedy;
  readonly injectFault: (fault: Fault) => void;
}): VNode {
  switch (remedy.do) {
    case 'heal':
      return (
        <button class="btn main" onClick={() => injectFault(remedy)}>
          Heal all links
        </button>
      );
    case 'start':
      return (
        <button class="btn main" onClick={() => injectFault({ do: 'start', peer: remedy.peer })}>
          Start {remedy.peer}
        </button>
      );
    case 'inspect':
      return (
        <a class="btn" href={href(['network'], { peer: remedy.peer })}>
          Inspect {remedy.peer}
        </a>
      );
    case 'place':
      return (
        <a class="btn main" href={href(['data', remedy.bucket], { view: 'placement' })}>
          Show placement
        </a>
      );
    case 'resolve':
      return (
        <a class="btn main" href={href(['data', remedy.bucket], { conflicts: '1' })}>
          Resolve
        </a>
      );
  }
}
