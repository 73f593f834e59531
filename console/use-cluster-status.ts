import { useRef, useState } from 'preact/hooks';
import type { ClusterStatus, DemoPeer } from '../src/contract/schemas/diagnostics.ts';
import { ConsoleClient } from './base/client.ts';
import { type PollResult, usePoll } from './base/hooks.ts';
import type { PageProps } from './base/route.ts';
import { unlessAborted } from '../src/plumbing/async/abort.ts';

const POLL_INTERVAL_MS = 400;
/** Every peer answers each poll, so the console polls a large cluster less often. */
const LARGE_CLUSTER = { minPeers: 17, pollIntervalMs: 3_000 };
/**
 * The displayed status is treated as stale if a poll takes longer than this. The limit is generous because a
 * poll takes a full second whenever one of the peers is unresponsive.
 */
const STALE_AFTER_MS = 4_000;
/** A status query takes longer in a larger cluster. */
const STALE_AFTER_MS_PER_PEER = 40;
/** The request timeout when there is another peer to fall back to. */
const TIMEOUT_MS = 3_000;

type PolledStatus = Omit<PageProps, 'route'>;

/**
 * Polls the cluster status from the peer that served the page. In a demo, polls the peer named by `at`
 * instead. While that peer is stopped, polls any other running peer.
 */
export function useClusterStatus(at: string | undefined): PollResult<PolledStatus> {
  const last = useRef<PolledStatus | undefined>(undefined);
  // The name of the peer that served the page.
  const home = useRef<string | undefined>(undefined);
  const [isStale, setStale] = useState(false);
  const fetchStatus = async (): Promise<PolledStatus> => {
    const isFirst = !last.current;
    const running = last.current ? listRunningDemoPeers(last.current.clusterStatus) : [];
    const fetched = await fetchFromAnyPeer(listUrlsToTry(running, at, home.current));
    last.current = fetched;
    const { clusterStatus } = fetched;
    home.current ??= clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.name;
    // Only the first status reveals the address of the peer that `at` names.
    return isFirst && at !== undefined ? fetchStatus() : fetched;
  };
  const peerCount = last.current?.clusterStatus.peers.length ?? 0;
  const polled = usePoll(
    (superseded) => {
      const limitMs = STALE_AFTER_MS + STALE_AFTER_MS_PER_PEER * peerCount;
      const timer = setTimeout(() => {
        if (!superseded.aborted) setStale(true);
      }, limitMs);
      return fetchStatus().finally(() => {
        clearTimeout(timer);
        setStale(false);
      });
    },
    peerCount >= LARGE_CLUSTER.minPeers ? LARGE_CLUSTER.pollIntervalMs : POLL_INTERVAL_MS,
    [at],
  );
  return isStale ? { ...polled, error: new Error('no response yet') } : polled;
}

/** Lists the preferred peer, the other running peers, and the page's origin, without duplicates. */
function listUrlsToTry(running: readonly DemoPeer[], chosenName?: string, homeName?: string): string[] {
  const preferredName = chosenName ?? homeName;
  const preferred = running.filter(({ name }) => name === preferredName);
  const getUrl = ({ name, url }: DemoPeer): string => (name === homeName ? location.origin : url);
  return [...new Set([...preferred.map(getUrl), ...running.map(getUrl), location.origin])];
}

function listRunningDemoPeers({ demo, peers }: ClusterStatus): DemoPeer[] {
  if (!demo) return [];
  const responds = (name: string): boolean => peers.some((peer) => peer.name === name && peer.status);
  return demo.peers.filter(({ name, state }) => state === 'running' && responds(name));
}

async function fetchFromAnyPeer([url, ...others]: readonly string[]): Promise<PolledStatus> {
  const client = ConsoleClient.at(url as string);
  try {
    const request = async (): Promise<PolledStatus> => {
      const clusterStatus = await client.call('clusterStatus', []);
      return { client, clusterStatus, permissions: await client.getPermissions() };
    };
    return await (others.length > 0 ? unlessAborted(AbortSignal.timeout(TIMEOUT_MS), request) : request());
  } catch (error) {
    if (others.length === 0) throw error;
    return fetchFromAnyPeer(others);
  }
}
