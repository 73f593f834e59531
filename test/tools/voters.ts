import type { ConfigInput, Peer } from '../../src/index.ts';
import { eventually } from './eventually.ts';
import { findFreePorts } from './ports.ts';
import { TEST_CLUSTER } from './cluster-name.ts';
import type { PeerFixture } from './peer-fixture.ts';

/**
 * Opens in-process peers (`node1`, ...) whose `default` bucket is a leader bucket. The first three peers are
 * its voters.
 */
export async function openVoters(fixture: PeerFixture, count = 3): Promise<[Peer, Peer, Peer, ...Peer[]]> {
  const ports = await findFreePorts(count);
  const buckets = {
    default: { policy: 'leader', voters: ports.slice(0, 3), forward: true },
    plain: {},
  } as const;
  const common = {
    cluster: TEST_CLUSTER,
    storage: 'memory',
    gossip: { dialBackoffMs: [10, 100] },
    // A long timeout prevents spurious elections on a busy machine.
    leader: { electionTimeoutMs: 2000 },
    buckets,
  } satisfies Partial<ConfigInput>;
  const peers = await Promise.all(
    ports.map((port, i) => fixture.openWith({ ...common, port, name: `node${i + 1}`, peers: ports })),
  );
  await Promise.all(peers.map((peer) => peer.whenReady()));
  return peers as [Peer, Peer, Peer];
}

export const waitForLeader = async (peers: readonly Peer[]): Promise<Peer> =>
  (await eventually('a leader is elected', async () => {
    const states = await Promise.all(peers.map((peer) => peer.voters()));
    return peers.find((_, i) => states[i]?.role === 'leader');
  })) as Peer;

export const getOutcomeCode = (request: Promise<unknown>): Promise<string> =>
  request.then(
    () => 'done',
    (error: unknown) => (error as { code: string }).code,
  );

/** Sends an HTTP request and returns the status and the JSON body. */
export async function http(
  method: string,
  url: string,
  body?: unknown,
): Promise<[number, Record<string, unknown>]> {
  const json = { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
  const request = body === undefined ? { method } : { method, ...json };
  const response = await fetch(url, request);
  return [response.status, (await response.json()) as Record<string, unknown>];
}
