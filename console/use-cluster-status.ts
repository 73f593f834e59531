import { useRef, useState } from 'preact/hooks';
import type { ClusterStatus } from '../src/contract/schemas/diagnostics.js';
import { ConsoleClient } from './base/client.js';
import { type PollResult, usePoll } from './base/hooks.js';

const POLL_INTERVAL_MS = 400;
/**
 * The displayed status is treated as stale if a poll takes longer than this. The limit is generous because a
 * poll takes a full second whenever one of the peers is unresponsive.
 */
const STALE_AFTER_MS = 4_000;
/** The request timeout when there is another peer to fall back to. */
const TIMEOUT_MS = 3_000;

interface PolledStatus {
  readonly client: ConsoleClient;
  readonly clusterStatus: ClusterStatus;
}

/**
 * Polls the cluster status from the peer that served the page. In a demo, polls the peer named by `at`
 * instead. While that peer is stopped, polls any other running peer.
 */
export function useClusterStatus(at: string | undefined): PollResult<PolledStatus> {
  const last = useRef<PolledStatus | undefined>(undefined);
  const home = useRef<string | undefined>(undefined);
  const [isStale, setStale] = useState(false);
  const fetchStatus = async (): Promise<PolledStatus> => {
    const { demo, peers } = last.current?.clusterStatus ?? {};
    const running =
      demo?.peers.filter(
        ({ name, state }) => state === 'running' && peers?.some((peer) => peer.name === name && peer.status),
      ) ?? [];
    const preferred = running.filter(({ name }) => name === (at ?? home.current));
    const urls = [...preferred, ...running].map(({ name, url }) =>
      name === home.current ? location.origin : url,
    );
    const isFirst = !last.current;
    const { clusterStatus } = (last.current = await fetchFromAnyPeer([
      ...new Set([...urls, location.origin]),
    ]));
    home.current ??= clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.name;
    return isFirst && at !== undefined ? fetchStatus() : last.current;
  };
  const polled = usePoll(
    (superseded) => {
      const timer = setTimeout(
        () => superseded.aborted || setStale(true),
        STALE_AFTER_MS + 40 * (last.current?.clusterStatus.peers.length ?? 0),
      );
      return fetchStatus().finally(() => {
        clearTimeout(timer);
        setStale(false);
      });
    },
    POLL_INTERVAL_MS,
    [at],
  );
  return isStale ? { ...polled, error: new Error('no response yet') } : polled;
}

async function fetchFromAnyPeer([url, ...others]: readonly string[]): Promise<PolledStatus> {
  const client = ConsoleClient.at(url as string);
  try {
    const { value } = await client.requestWithin(others.length > 0 ? TIMEOUT_MS : undefined, 'clusterStatus');
    return { client, clusterStatus: value };
  } catch (error) {
    if (others.length === 0) throw error;
    return fetchFromAnyPeer(others);
  }
}
