import { useRef, useState } from 'preact/hooks';
import type { ClusterStatus } from '../src/contract/schemas/diagnostics.js';
import { Client } from './base/client.js';
import { type PollResult, usePoll } from './base/hooks.js';

const POLL_INTERVAL_MS = 400;
/** A status query takes a second where a peer is silent. After so long what is shown is old, milliseconds. */
const STALE_AFTER_MS = 4_000;
/** Where there is another peer to ask. */
const TIMEOUT_MS = 3_000;

interface PolledStatus {
  readonly client: Client;
  readonly clusterStatus: ClusterStatus;
}

/**
 * The cluster as a peer sees it: the one that has served the page. In a demo it is the one called `at`, and any other while that is
 * stopped.
 */
export function useClusterStatus(at: string | undefined): PollResult<PolledStatus> {
  const last = useRef<PolledStatus | undefined>(undefined);
  const home = useRef<string | undefined>(undefined);
  const [isOld, setOld] = useState(false);
  const look = async (): Promise<PolledStatus> => {
    const { demo, peers } = last.current?.clusterStatus ?? {};
    const running =
      demo?.peers.filter(
        ({ name, state }) => state === 'running' && peers?.some((peer) => peer.name === name && peer.status),
      ) ?? [];
    const wanted = running.filter(({ name }) => name === (at ?? home.current));
    const urls = [...wanted, ...running].map(({ name, url }) =>
      name === home.current ? location.origin : url,
    );
    const isFirst = !last.current;
    const { clusterStatus } = (last.current = await fetchFromAnyPeer([
      ...new Set([...urls, location.origin]),
    ]));
    home.current ??= clusterStatus.peers.find(({ id }) => id === clusterStatus.self)?.name;
    return isFirst && at !== undefined ? look() : last.current;
  };
  const polled = usePoll(
    (superseded) => {
      const timer = setTimeout(
        () => superseded.aborted || setOld(true),
        STALE_AFTER_MS + 40 * (last.current?.clusterStatus.peers.length ?? 0),
      );
      return look().finally(() => {
        clearTimeout(timer);
        setOld(false);
      });
    },
    POLL_INTERVAL_MS,
    [at],
  );
  return isOld ? { ...polled, error: new Error('no answer so far') } : polled;
}

async function fetchFromAnyPeer([url, ...others]: readonly string[]): Promise<PolledStatus> {
  const client = Client.at(url as string);
  try {
    const { value } = await client.askWithin<ClusterStatus>(
      others.length > 0 ? TIMEOUT_MS : undefined,
      'clusterStatus',
    );
    return { client, clusterStatus: value };
  } catch (error) {
    if (others.length === 0) throw error;
    return fetchFromAnyPeer(others);
  }
}
