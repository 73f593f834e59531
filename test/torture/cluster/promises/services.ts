/** The promises of acks, probes, tokens, clients, topics and ephemeral keys. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../../src/client/connect.ts';
import type { PeerInfo } from '../../../../src/index.ts';
import { hasHolder, hasQuorum } from '../availability.ts';
import { MAX_RECOVERY_MS } from '../checkpoint.ts';
import { readClockWithoutLag } from '../machine-lag.ts';
import { HttpDataClient } from '../testbed/http-data-client.ts';
import {
  assertRefused,
  assertSoon,
  check,
  checkAtEachSite,
  type FaultCheck,
  listReachable,
  type PlacedBucket,
  type Site,
  type Split,
} from './split.ts';

/** A visible write waits for one second. The rest allows for a busy machine. */
const MAX_VISIBLE_MS = 3000;
/** A silent link closes 15 seconds after the fault has begun, at the latest after one more ping. */
const MAX_LINK_CLOSE_MS = 15_000;
/** A message that loops would arrive again within this time. */
const ECHO_MS = 1000;

export function checkAcks(split: Split, bucket: PlacedBucket): FaultCheck {
  if (bucket.policy !== 'lww') return {};
  const prefix = `${split.prefix}{acks}`;
  const holders = split.sites.filter(({ peer }) => hasHolder(bucket, [peer.name], prefix));
  async function test(
    { db, peer, group }: Site,
    acks: number | 'majority' | 'all',
    needed: number,
  ): Promise<void> {
    const reachable = holders.filter((holder) => group.includes(holder.peer.name)).length;
    if (reachable === 0 || needed > holders.length) return;
    const store = db.bucket(bucket.name);
    const key = `${prefix}/${peer.name}/${acks}`;
    const written = store.set(key, true, { acks });
    if (needed <= reachable) await written;
    else await assertRefused(written, 'QUORUM_NOT_REACHED');
    assert.equal(await store.get(key), true);
  }
  const testAll = (site: Site): Promise<unknown> =>
    Promise.all([
      test(site, 2, 2),
      test(site, 'majority', Math.floor(holders.length / 2) + 1),
      test(site, 'all', holders.length),
    ]);
  const promise = `acks count exactly the reachable holders of ${bucket.name}`;
  return { afterFailover: () => checkAtEachSite(split, promise, testAll) };
}

export function checkVisibleWrites(split: Split): FaultCheck {
  const run = (value: string): Promise<unknown> =>
    checkAtEachSite(split, 'a visible write waits only for the reachable holders', async (site) => {
      const key = `${split.prefix}visible/${site.peer.name}`;
      const startedAt = readClockWithoutLag();
      await site.db.set(key, value, { acks: 'visible' });
      assert.ok(readClockWithoutLag() - startedAt < MAX_VISIBLE_MS, 'the write has waited too long');
      for (const { db } of listReachable(split, site)) assert.equal(await db.get(key), value);
    });
  return { atOnce: () => run('early'), afterFailover: () => run('late') };
}

export function checkHealth(split: Split): FaultCheck {
  async function test({ peer: { admin, name }, group }: Site): Promise<void> {
    await admin.send('GET', '/livez');
    await admin.send('GET', '/readyz');
    const listConnected = async (): Promise<unknown> => {
      const peers = await admin.send<PeerInfo[]>('GET', '/peers');
      const connected = peers.filter(({ state }) => state === 'connected');
      return new Set([name, ...connected.map((other) => other.name)]);
    };
    await assertSoon(listConnected, new Set(group), MAX_LINK_CLOSE_MS);
    const held = split.buckets.filter(({ holders }) => holders.flat().includes(name));
    if (!held.every((bucket) => hasQuorum(bucket, group))) {
      await assert.rejects(admin.send('GET', '/readyz', { writes: true }));
    }
  }
  return { afterFailover: () => checkAtEachSite(split, 'probes and peer states describe the present', test) };
}

export async function checkAccess(split: Split): Promise<FaultCheck> {
  const [first] = split.running;
  if (!split.deployment.plan.isSecure || !first) return {};
  const key = `${split.prefix}granted`;
  const name = `reader${split.deployment.recorder.steps}`;
  const { token } = await first.db.createToken(name, { grants: [`read default:${key}`] });
  const options = { bucket: 'default' };
  for (const { peer } of split.running) {
    await assertSoon(() => new HttpDataClient(peer.url, token).get(key, options), undefined);
  }
  const connected = await connect(first.peer.url, { token });
  async function test({ peer }: Site): Promise<void> {
    const reader = new HttpDataClient(peer.url, token);
    await reader.get(key, options);
    await assertRefused(reader.set(key, 'forbidden', options), 'FORBIDDEN');
    await assertRefused(reader.get(`${key}/other`, options), 'FORBIDDEN');
    await assertRefused(new HttpDataClient(peer.url, undefined).get(key, options), 'UNAUTHENTICATED');
  }
  async function testRevocation(): Promise<void> {
    for (const { peer } of split.sites) {
      const reader = new HttpDataClient(peer.url, token);
      await assertSoon(() => assertRefused(reader.get(key, options), 'UNAUTHENTICATED'), undefined);
    }
  }
  return {
    async afterFailover() {
      await checkAtEachSite(split, 'a token allows exactly its grants', test);
      await check(split, 'a revocation needs no other peer', () => first.db.revokeToken(name));
      await check(split, 'a revocation ends the open connections', () =>
        assertSoon(() => assert.rejects(connected.get(key)), undefined),
      );
      await connected.close();
    },
    afterRecovery: () => check(split, 'a revocation reaches every peer', testRevocation),
  };
}

export async function checkClusterClient(split: Split): Promise<FaultCheck> {
  const { deployment, sites, running, buckets, prefix } = split;
  // The client begins at the peer that the fault hits hardest.
  const peers = sites.toSorted((a, b) => a.group.length - b.group.length).map(({ peer }) => peer);
  const db = await deployment.clients.connectToAll(peers);
  const key = `${prefix}failover`;
  const committing = buckets.filter(
    (bucket) => bucket.policy === 'leader' && running.some(({ group }) => hasQuorum(bucket, group)),
  );
  async function incrementOnce({ name: bucket }: { name: string }): Promise<void> {
    await db.incr(key, 1, { bucket, idempotencyKey: key });
    assert.equal(await db.get(key, { bucket, consistency: 'linearizable' }), 1);
  }
  return {
    atOnce: () =>
      check(split, 'the cluster client repeats reads and idempotent writes at another peer', () =>
        Promise.all([db.get(key), ...committing.map(incrementOnce)]),
      ),
    afterFailover: () => check(split, 'the cluster client has failed over', () => db.set(key, true)),
    afterRecovery: () => db.close(),
  };
}

export function checkTopic(split: Split): FaultCheck {
  const topic = `step${split.deployment.recorder.steps}`;
  const stopper = new AbortController();
  const inboxes = new Map(split.running.map((site) => [site, [] as unknown[]]));
  const sitesWithGap = new Set<Site>();
  const subscriptions = checkAtEachSite(split, 'a subscription lasts', async (site) => {
    const onStatus = (status: string): void => {
      if (status === 'gap') sitesWithGap.add(site);
    };
    try {
      for await (const { message } of site.db.subscribe(topic, { signal: stopper.signal, onStatus })) {
        inboxes.get(site)?.push(message);
      }
    } catch (error) {
      if (!stopper.signal.aborted) throw error;
    }
  });
  async function testDelivery(site: Site): Promise<void> {
    await site.db.publish(topic, site.peer.name);
    await sleep(ECHO_MS);
    await assertSoon(() => inboxes.get(site)?.toSorted(), site.group.toSorted());
  }
  const isInformed = (site: Site): boolean =>
    sitesWithGap.has(site) || inboxes.get(site)?.length === split.running.length;
  return {
    afterFailover: () =>
      checkAtEachSite(split, 'a message reaches each reachable subscriber once', testDelivery),
    async afterRecovery() {
      await checkAtEachSite(split, 'a missed message is reported', (site) =>
        assertSoon(() => isInformed(site), true, MAX_RECOVERY_MS),
      );
      stopper.abort();
      await subscriptions;
    },
  };
}

export async function checkPresence(split: Split): Promise<FaultCheck> {
  const prefix = `${split.prefix}presence/`;
  const names = split.sites.map(({ peer }) => peer.name);
  for (const { db, peer } of split.sites) await db.set(prefix + peer.name, true, { ephemeral: true });
  const assertPresent = ({ db }: Site, expected: readonly string[], withinMs?: number): Promise<void> =>
    assertSoon(() => db.keys({ prefix }).toArray(), expected.map((name) => prefix + name).sort(), withinMs);
  for (const site of split.sites) await assertPresent(site, names);
  return {
    afterFailover: () =>
      checkAtEachSite(split, 'only the ephemeral keys of reachable hosts exist', (site) =>
        assertPresent(site, site.group),
      ),
    afterRecovery: () =>
      checkAtEachSite(split, 'ephemeral keys return', (site) => assertPresent(site, names, MAX_RECOVERY_MS)),
  };
}
