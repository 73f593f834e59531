import { type ConfigInput, Peer } from '../../src/index.js';
import { eventually } from './eventually.js';
import { findFreePorts } from './ports.js';

/** Peers in this process, `node1` and so on, whose bucket `default` has a leader; the first three vote. */
export async function openVoters(count = 3): Promise<[Peer, Peer, Peer, ...Peer[]]> {
  const ports = await findFreePorts(count);
  const buckets = {
    default: { policy: 'leader', voters: ports.slice(0, 3), forward: true },
    plain: {},
  } as const;
  const common = {
    storage: 'memory',
    log: { level: 'silent' },
    gossip: { dialBackoffMs: [10, 100] },
    // A busy machine is no reason for an election.
    leader: { electionTimeoutMs: 2000 },
    buckets,
  } satisfies Partial<ConfigInput>;
  const peers = await Promise.all(
    ports.map((port, i) => Peer.open({ ...common, port, name: `node${i + 1}`, peers: ports })),
  );
  await Promise.all(peers.map((peer) => peer.whenSynced()));
  return peers as [Peer, Peer, Peer];
}

export const leaderOf = async (peers: readonly Peer[]): Promise<Peer> =>
  (await eventually('one of them leads', async () => {
    const states = await Promise.all(peers.map((peer) => peer.voters()));
    return peers.find((_, i) => states[i]?.role === 'leader');
  })) as Peer;

export const codeOf = (asked: Promise<unknown>): Promise<string> =>
  asked.then(
    () => 'done',
    (error: unknown) => (error as { code: string }).code,
  );

/** The status of an answer over HTTP, and its body. */
export async function http(
  method: string,
  url: string,
  body?: unknown,
): Promise<[number, Record<string, unknown>]> {
  const json = { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const answer = await fetch(url, { method, ...(body === undefined ? {} : json) });
  return [answer.status, (await answer.json()) as Record<string, unknown>];
}
