import type { ConfigInput, Database, Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

/** Two peers whose links pass through proxies. `a` leads the bucket `seats`. */
export interface PeerPair {
  readonly a: Peer;
  readonly b: Peer;
  readonly network: Pick<Proxy, 'partition' | 'heal'>;
  /** Heals the link, and waits until each peer has the writes of the other. */
  sync(): Promise<void>;
  close(): Promise<void>;
}

/** How far the clock of `b` is behind, in milliseconds. It is within the permitted drift. */
const SKEW_MS = 20_000;

export async function openPair(): Promise<PeerPair> {
  const fixture = new PeerFixture();
  const [portA = 0, portB = 0] = await findFreePorts(2);
  const proxies = await Promise.all([Proxy.to(portA), Proxy.to(portB)]);
  const urlA = `http://127.0.0.1:${proxies[0].port}`;
  const urlB = `http://127.0.0.1:${proxies[1].port}`;
  const network = {
    partition: () => proxies.forEach((proxy) => proxy.partition()),
    heal: () => proxies.forEach((proxy) => proxy.heal()),
  };
  const config: Partial<ConfigInput> = {
    gossip: { discovery: false, dialBackoffMs: [10, 50], durableWatermarkIntervalMs: 50 },
    buckets: {
      first: { policy: 'fww' },
      carts: { policy: 'siblings' },
      visits: { policy: 'counter' },
      tags: { policy: 'set' },
      seats: { policy: 'leader', voters: [urlA], forward: true },
    },
  };
  const a = await fixture.open('a', { ...config, port: portA, advertise: urlA });
  const clock = (): number => Date.now() - SKEW_MS;
  const b = await fixture.open('b', { ...config, port: portB, advertise: urlB, peers: [urlA] }, { clock });
  const sync = async (): Promise<void> => {
    network.heal();
    await eventually('the peers have the same writes', async () => {
      await b.bucket('seats').get('any', { consistency: 'linearizable' });
      const hashes = async (peer: Peer): Promise<string> => {
        const { buckets } = await peer.status();
        return JSON.stringify(Object.values(buckets).map(({ hash }) => hash));
      };
      const { inSync } = await b.status();
      if (!inSync) return false;
      return (await hashes(a)) === (await hashes(b));
    });
  };
  await sync();
  await eventually('a knows that b is a member', async () => {
    const { ackedBy } = await a.set('ready', true, { acks: 'all' });
    return ackedBy?.length === 2;
  });
  const close = async (): Promise<void> => {
    await Promise.all([fixture.close(), ...proxies.map((proxy) => proxy.close())]);
  };
  return { a, b, network, sync, close };
}

/** Repeats a call while it fails with `SESSION_BEHIND`, as an application would. */
export async function retryWhileBehind<T>(call: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await call();
    } catch (error) {
      if ((error as { code?: string }).code !== 'SESSION_BEHIND') throw error;
    }
  }
}

/** Runs `action` in a new session, and returns the session's token. */
export async function record(db: Database, action: (session: Database) => Promise<unknown>): Promise<string> {
  const session = db.session();
  await action(session);
  return session.sessionToken();
}
