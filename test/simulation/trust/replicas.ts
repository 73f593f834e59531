/** Reclamation among real replicas, with a retention time of seconds. */
import assert from 'node:assert/strict';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { World, type WorldOptions } from '../../../simulator/world.ts';
import { TRUST_BUCKET } from '../../../src/model/base/ids.ts';
import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { createTrustStore } from '../security/handshake.ts';
import { authenticate, getKey, getTrustStore, invite } from '../security/secure-world.ts';
import { DAY_MS } from './trust-cluster.ts';

const RETENTION_MS = 16_000;

class AgeingWorld extends World {
  constructor(options?: WorldOptions) {
    super(1, options);
    this.network.authenticate = authenticate;
  }

  admit(by?: SimPeer, temporary = false): SimPeer {
    const trustStore = createTrustStore(`peer ${this.peers.length}`);
    if (by) invite(by, trustStore);
    return this.addPeer({
      settings: { trustStore, temporary, evictAfterMs: RETENTION_MS, deltaChunkBytes: 2 ** 18 },
    });
  }

  issue(at: SimPeer, ttlMs: number): string {
    const store = getTrustStore(at);
    const subject = computeDigest(this.random.id());
    const createdAt = Math.floor(this.time);
    const serial = store.state.tokenTable.getNextSerial(store.self, createdAt);
    store.declare({
      kind: 'token',
      subject,
      name: 'job',
      grants: [],
      createdAt,
      expiresAt: createdAt + ttlMs,
      serial,
    });
    return subject;
  }

  advance(ms: number): void {
    this.run(this.now + ms);
  }
}

/**
 * Replaces one peer every second, next to a permanent and an invited temporary peer that stay.
 * @returns the number of records at the permanent peer
 */
export function churnReplicas(replacements: number): number {
  const world = new AgeingWorld();
  const root = world.admit();
  const store = getTrustStore(root);
  const staying = [root, world.admit(root, true)];
  const first = world.admit(root);
  const token = world.issue(first, DAY_MS);
  world.advance(3000);
  let current = first;
  for (let i = 0; i < replacements; i++) {
    const next = world.admit(current);
    world.issue(root, 1);
    world.advance(1000);
    current.leave();
    if (i % 2 === 0) store.declare(store.state.buildEviction(getKey(current)));
    current = next;
  }
  first.start();
  world.advance(3 * RETENTION_MS);
  for (const peer of [...staying, current]) {
    const { state } = getTrustStore(peer);
    assert(state.isEvicted(getKey(first)), `${peer.url} must remember an evicted key`);
    assert.deepEqual([...state.tokens.keys()], [token], 'only the live token must stay');
    // The admissions that a temporary peer signs stay local, so it has no hash.
    if (!peer.options.settings.temporary) {
      assert.equal(state.hash, store.state.hash, 'the peers must converge');
    }
  }
  const isSwept = world.run(
    world.now + RETENTION_MS,
    () => root.getBucket(TRUST_BUCKET).permanentKeys === store.size,
  );
  assert(isSwept, 'the bucket must hold only the stored records');
  return store.size;
}

export const REPLICA_SCENARIOS: Readonly<Record<string, () => void>> = {
  'a clock that is ahead purges no live token, with or without neighbours'() {
    const world = new AgeingWorld();
    const a = world.admit();
    world.admit(a);
    for (let i = 0; i < 50; i++) world.issue(a, DAY_MS);
    world.advance(3000);
    a.options.skewMs = 365 * DAY_MS;
    world.advance(2 * RETENTION_MS);
    world.network.split(new Set([a]));
    world.advance(4 * RETENTION_MS);
    assert.equal(getTrustStore(a).state.tokens.size, 50);
  },

  'replaced peers leave their keys, and no ended token': () => void churnReplicas(6),

  'a peer that waits for a writer id still sends its own records'() {
    const world = new AgeingWorld({ network: { lost: { writerOffer: 1 } } });
    const a = world.addPeer({ settings: { trustStore: createTrustStore('a'), reusesWriterIds: true } });
    const trustStore = createTrustStore('b');
    invite(a, trustStore);
    const b = world.addPeer({ settings: { trustStore, reusesWriterIds: true } });
    world.advance(500);
    assert.equal(getTrustStore(a).state.listAdmissionsBy(trustStore.self).length, 1);
    const token = world.issue(b, DAY_MS);
    b.take({ kind: 'wake' });
    world.advance(500);
    assert(getTrustStore(a).state.tokens.has(token));
    assert(b.replica.core.awaitsWriterId);
  },

  'a delete in the trust bucket hides no record from a new peer'() {
    const world = new AgeingWorld();
    const a = world.admit();
    const thief = world.admit(a);
    const token = world.issue(a, DAY_MS);
    world.advance(3000);
    thief.write(TRUST_BUCKET, ...getTrustStore(a).records.map(({ id }) => ({ key: id, value: null })));
    world.run(world.now + 1000, () => a.getBucket(TRUST_BUCKET).collectable >= getTrustStore(a).size);
    assert(a.getBucket(TRUST_BUCKET).collectable > 0);
    thief.crash();
    const newcomer = world.admit(a);
    world.advance(RETENTION_MS);
    assert(getTrustStore(newcomer).state.tokens.has(token));
  },
};
