import { join } from 'node:path';
import type { DemoPeer, DemoLink } from '../../../src/contract/schemas/diagnostics.ts';
import type { ConfigInput } from '../../../src/config/config.ts';
import { DEMO_CLUSTER } from '../../../src/model/base/demo-cluster.ts';

/** The name of the playground's leader bucket. */
export const LEADER_BUCKET = 'seats';
const MAX_MESH_PEERS = 5;
const VOTERS = 3;
/** Short, so that a healed link comes back at once. */
const DIAL_BACKOFF_MS = [100, 300] as const;

export type LinkEnds = DemoLink['ends'];

export interface PeerPlan extends Pick<DemoPeer, 'name' | 'url'> {
  readonly config: ConfigInput;
}

/** The fixed layout of a demo: its peers and the links between them. */
export interface PlaygroundPlan {
  readonly plans: readonly PeerPlan[];
  readonly pairs: readonly LinkEnds[];
}

const formatName = (index: number): string => `peer${index + 1}`;

/**
 * Returns the links between the peers. Up to `MAX_MESH_PEERS` peers form a full mesh. More peers form a ring
 * with one or two shortcuts per peer, so that writes need several hops to reach every peer.
 */
export function buildLinks(count: number): LinkEnds[] {
  const indexes = Array.from({ length: count }, (_, i) => i);
  // A shortcut links a peer to the opposite side of the ring. The first and the last voter need none,
  // because the direct link between them is already a shortcut.
  const shortcutPeers = indexes.filter((index) => index !== 0 && index !== VOTERS - 1);
  const halfway = Math.floor(shortcutPeers.length / 2);
  const oppositePeers = new Map(
    shortcutPeers.map((peer, position) => [peer, shortcutPeers[position + halfway]]),
  );
  const isMesh = count <= MAX_MESH_PEERS;
  const links: LinkEnds[] = [];
  for (let a = 0; a < count; a++) {
    for (let b = a + 1; b < count; b++) {
      const areVoters = a < VOTERS && b < VOTERS;
      const closesRing = a === 0 && b === count - 1;
      const areRingNeighbours = b === a + 1 || closesRing;
      const isShortcut = oppositePeers.get(a) === b;
      if (isMesh || areVoters || areRingNeighbours || isShortcut) links.push([formatName(a), formatName(b)]);
    }
  }
  return links;
}

export const isSameLink = ([from, to]: LinkEnds, [a, b]: LinkEnds): boolean =>
  (from === a && to === b) || (from === b && to === a);

/** @param pageOrigins the origins of other web pages that may use the peers */
export function buildPlan(
  ports: readonly number[],
  folder: string,
  pageOrigins: readonly string[],
): PlaygroundPlan {
  const pairs = buildLinks(ports.length);
  const addresses = ports.map((port, i) => ({ name: formatName(i), port, url: `http://127.0.0.1:${port}` }));
  const voterCount = addresses.length < VOTERS ? 1 : VOTERS;
  const voters = addresses.slice(0, voterCount).map(({ url }) => url);
  const consoleOrigins = addresses.flatMap(({ url, port }) => [url, `http://localhost:${port}`]);
  const plans = addresses.map(({ name, port, url }): PeerPlan => {
    const isLinkedTo = (remote: string): boolean => pairs.some((pair) => isSameLink(pair, [name, remote]));
    const peers = addresses.filter((remote) => isLinkedTo(remote.name)).map((remote) => remote.url);
    const reachesVoters = voters.every((voter) => voter === url || peers.includes(voter));
    const config: ConfigInput = {
      name,
      port,
      peers,
      // Use a dedicated cluster name, so that the demo rejects peers and data from any other cluster.
      cluster: DEMO_CLUSTER,
      // Use a separate folder for each cluster size. If a small demo reused the data of a larger one, it
      // would wait for members that no longer exist.
      dataDir: join(folder, `demo-of-${addresses.length}`, name),
      allowedOrigins: [...consoleOrigins, ...pageOrigins],
      buckets: {
        carts: { policy: 'siblings' },
        visits: { policy: 'counter' },
        tags: { policy: 'set' },
        orders: { policy: 'fww' },
        // Discovery is off, so a peer without a link to the leader would reject writes and be unhealthy.
        ...(reachesVoters && { [LEADER_BUCKET]: { policy: 'leader', voters } }),
      },
      gossip: { discovery: false, dialBackoffMs: DIAL_BACKOFF_MS },
      log: { level: 'warn', format: 'json' },
    };
    return { name, url, config };
  });
  return { plans, pairs };
}
