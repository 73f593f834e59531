import { Proxy } from '../../tools/proxy.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const CONFIG = { storage: 'memory', gossip: { discovery: false } } as const;
const BUCKETS = ['eu', 'us'];

/** Starts the leader of two buckets, and a coordinator that reaches it through a proxy with a one-way delay. */
export async function startBank(delayMs: number) {
  const fixture = new PeerFixture();
  const leader = await fixture.openWith(CONFIG);
  for (const name of BUCKETS) await leader.createBucket(name, { policy: 'leader', voters: 1 });
  const proxy = await Proxy.to(leader.port, { noDelay: true });
  proxy.delayMs = delayMs;
  const coordinator = await fixture.openWith({ ...CONFIG, peers: [proxy.port] });
  await coordinator.whenReady({ timeoutMs: 30_000 });
  for (const bucket of BUCKETS) await coordinator.set('ready', true, { bucket, timeoutMs: 20_000 });
  return {
    leader,
    proxy,
    commit: (value: string) =>
      coordinator.atomic().incr('count', 1, { bucket: 'eu' }).set('key', value, { bucket: 'us' }).commit(),
    [Symbol.asyncDispose]: async () => {
      for (const resource of [proxy, coordinator, fixture]) await resource.close();
    },
  };
}
