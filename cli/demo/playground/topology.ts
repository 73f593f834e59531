import { join } from 'node:path';
import type { DemoPeer, DemoLink } from '../../../src/contract/schemas/diagnostics.js';
import type { ConfigInput } from '../../../src/config/config.js';

export const MAX_DEMO_PEERS = 12;
/** The bucket with a leader. */
export const LEADER_BUCKET = 'seats';
const MAX_MESH_PEERS = 5;
const VOTERS = 3;

export type LinkEnds = DemoLink['ends'];

export interface PeerPlan extends Pick<DemoPeer, 'name' | 'url'> {
  readonly config: ConfigInput;
}

/** What never changes in a demo: its peers, and which of them are wired to each other. */
export interface PlaygroundPlan {
  readonly roles: readonly PeerPlan[];
  readonly pairs: readonly LinkEnds[];
}

const formatName = (index: number): string => `peer${index + 1}`;

/** A mesh of a few. Of more a ring, as the map draws them, with a chord or two for each: so a write takes several hops. */
export function buildLinks(count: number): LinkEnds[] {
  const indexes = Array.from({ length: count }, (_, i) => i);
  // The first and the third have their chord, as voters need a link to each other.
  const others = indexes.filter((index) => index !== 0 && index !== VOTERS - 1);
  const across = new Map(others.map((index, i) => [index, others[i + (others.length >> 1)]]));
  const isWired = (a: number, b: number): boolean =>
    count <= MAX_MESH_PEERS || b < VOTERS || b - a === 1 || b - a === count - 1 || across.get(a) === b;
  return indexes.flatMap((a) =>
    indexes.filter((b) => a < b && isWired(a, b)).map((b): LinkEnds => [formatName(a), formatName(b)]),
  );
}

export const isSameLink = ([one, other]: LinkEnds, [a, b]: LinkEnds): boolean =>
  (one === a && other === b) || (one === b && other === a);

export function buildPlan(ports: readonly number[], folder: string): PlaygroundPlan {
  const pairs = buildLinks(ports.length);
  const all = ports.map((port, i) => ({ name: formatName(i), port, url: `http://127.0.0.1:${port}` }));
  const voters = all.slice(0, all.length < VOTERS ? 1 : VOTERS).map(({ url }) => url);
  const roles = all.map(({ name, port, url }): PeerPlan => {
    const peers = all
      .filter((other) => pairs.some((pair) => isSameLink(pair, [name, other.name])))
      .map((other) => other.url);
    const reachesVoters = voters.every((at) => at === url || peers.includes(at));
    const config: ConfigInput = {
      name,
      port,
      peers,
      // Peers of any other cluster are refused, and so are their data.
      cluster: 'rumeur-demo',
      // A smaller demo would wait for the peers of a larger one.
      dataDir: join(folder, `demo-of-${all.length}`, name),
      allowedOrigins: all.flatMap((one) => [one.url, `http://localhost:${one.port}`]),
      buckets: {
        carts: { policy: 'siblings' },
        visits: { policy: 'counter' },
        tags: { policy: 'set' },
        orders: { policy: 'fww' },
        // The others learn from the founding who votes, and say at once where to write.
        [LEADER_BUCKET]: { policy: 'leader', ...(reachesVoters && { voters, forward: true }) },
      },
      gossip: { discovery: false, dialBackoffMs: [100, 300] },
      // No room for the address of a leader that it is not wired to: it would dial in vain, and call him down.
      limits: { addresses: Math.max(1, peers.length) },
      log: { level: 'warn', format: 'json' },
    };
    return { name, url, config };
  });
  return { roles, pairs };
}
