/** How clients verify peers across checkpoints. Each scenario throws an `AssertionError` if its rule fails. */
import assert from 'node:assert/strict';
import { addRecordsFromMember } from '../../../src/model/security/record-intake.js';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import { getEvictionDigest } from '../../../src/protocol/eviction-pin.js';
import {
  buildMembershipProof,
  formatClusterFingerprint,
  passesEvictions,
  verifyMembershipProof,
} from '../../../src/protocol/membership-proof.js';
import { setUp } from './scenarios.js';
import { TrustCluster } from './trust-cluster.js';

/** Returns a client that has the current cluster fingerprint of `anchor`. */
export function createClient(anchor: TrustStore): (server: TrustStore, forgery?: object) => boolean {
  const { cutoff } = anchor.state;
  const pins = formatClusterFingerprint(anchor)
    .split('.')
    .slice(anchor.state.checkpoint ? 3 : 2);
  return (server, forgery) => {
    const honest = JSON.parse(buildMembershipProof(server, anchor.self, 'x')) as object;
    const context = { anchor: anchor.self, binding: 'x', verifier: anchor.signer, cutoff };
    const proof = verifyMembershipProof(JSON.stringify({ ...honest, ...forgery }), context);
    if (!proof) return false;
    const byDigest = new Map(proof.evictions.map((eviction) => [getEvictionDigest(eviction), eviction]));
    return passesEvictions(proof, byDigest, { pins, cutoff });
  };
}

/** Replaces an admin with one that it invites. */
function replace(cluster: TrustCluster, old: TrustStore): TrustStore {
  const successor = cluster.join(old);
  cluster.evict(successor, old);
  cluster.sync();
  return successor;
}

export const CLIENT_SCENARIOS: Readonly<Record<string, () => void>> = {
  'a lagging anchor verifies the peers, also once it is evicted'() {
    const { cluster, a, b, c } = setUp();
    const accepts = createClient(a);
    cluster.prepareCheckpoint();
    cluster.passDays(2, [b, c]);
    assert(b.state.checkpoint);
    assert(accepts(b));
    assert(accepts(c));
    cluster.evict(c, a);
    assert(accepts(c));
  },

  'a lagging anchor verifies the peers through forgotten keys, at each checkpoint'() {
    const cluster = new TrustCluster();
    const anchor = cluster.root;
    let server = cluster.join();
    for (let round = 0; round < 3; round++) {
      const gone = replace(cluster, server);
      server = replace(cluster, gone);
      const accepts = createClient(anchor);
      cluster.prepareCheckpoint();
      cluster.passDays(2, [server]);
      assert(!server.state.wasAdmitted(gone.self));
      assert(accepts(server));
      assert(!accepts(gone, { cutoff: cluster.now }));
      assert.equal(cluster.meet(gone, server, 'secret'), 'forgotten');
      const newcomer = cluster.join(server);
      cluster.sweep([newcomer]);
      assert(accepts(newcomer));
      cluster.online.delete(newcomer);
      cluster.passDays(5);
      assert(accepts(server));
      assert(!server.records.some(({ by }) => by === gone.self), 'the chain must go once the anchor adopts');
    }
  },

  'a lagging anchor verifies the peers through an evicted key that has admitted a forgotten one'() {
    const { cluster, a, b, c } = setUp();
    const server = replace(cluster, c);
    cluster.prepareCheckpoint();
    cluster.evict(a, b);
    cluster.sync();
    const accepts = createClient(a);
    cluster.passDays(2, [server]);
    assert(!server.state.wasAdmitted(c.self));
    assert(accepts(server));
  },

  'a lagging anchor verifies the peers through a banned key'() {
    const { cluster, a, b, c } = setUp();
    c.listedKeys = [b.self];
    cluster.evict(c, b);
    cluster.prepareCheckpoint();
    const accepts = createClient(a);
    cluster.passDays(2, [c]);
    assert(c.state.checkpoint?.banned.has(b.self));
    assert(accepts(c));
    assert(!accepts(b, { cutoff: cluster.now }));
    assert(createClient(c)(c));
  },

  'a later eviction cuts off neither a lagging anchor nor its clients'() {
    for (const missesTwo of [false, true]) {
      const { cluster, a, b, c } = setUp();
      const shop = cluster.join(b, 'member');
      const server = replace(cluster, c);
      const running = [server, cluster.join(server)];
      cluster.admitVanishing(a, 40);
      cluster.passDays(5);
      cluster.admitVanishing(a, 64);
      cluster.passDays(5);
      cluster.admitVanishing(a, 64);
      cluster.passDays(5);
      const accepts = createClient(a);
      cluster.passDays(2, running);
      if (missesTwo) cluster.passDays(5, running);
      assert.equal(server.state.checkpoint?.statement.previous.length, missesTwo ? 1 : 0);
      cluster.evict(server, b);
      assert(accepts(server));
      cluster.sync();
      assert(a.state.isMember(server.self));
      assert(a.state.isMember(shop.self));
      cluster.passDays(5);
      assert.equal(a.state.hash, server.state.hash);
    }
  },

  'the chain of a lagging anchor avoids void admissions, and starts no probation'() {
    const { cluster, a, b, c } = setUp();
    cluster.evict(c, b);
    const server = replace(cluster, c);
    const accepts = createClient(a);
    const shortcut = { kind: 'admit', subject: server.self, name: 'server', at: cluster.now } as const;
    cluster.prepareCheckpoint();
    cluster.passDays(2, [server]);
    server.add(b.declare(shortcut));
    cluster.sweep([server]);
    assert(accepts(server));
    server.add(a.declare(shortcut));
    cluster.sweep([server]);
    assert.notEqual(server.state.presences.get(server.self)?.statement.lateAt, cluster.now);
  },

  'the eviction of a lagging anchor keeps no backdated key'() {
    const { cluster, a, b, c } = setUp();
    cluster.prepareCheckpoint();
    cluster.passDays(2, [b, c]);
    const admission = { kind: 'admit', subject: cluster.createStore().self, name: 'hidden' } as const;
    b.add(a.declare({ ...admission, at: 1 }));
    cluster.evict(b, a);
    b.add(a.declare({ ...admission, at: cluster.now }));
    assert(!b.state.isMember(admission.subject));
  },

  'a cluster fingerprint outlasts checkpoints, and accepts no forgotten key'() {
    const { cluster, a, b, c } = setUp();
    cluster.evict(a, b);
    const oldClient = createClient(a);
    cluster.age();
    const newClient = createClient(a);
    cluster.age();
    const newcomer = cluster.join(c);
    cluster.evict(c, a);
    cluster.sync();
    for (const accepts of [oldClient, newClient]) {
      assert(accepts(c));
      assert(accepts(newcomer));
      assert(!accepts(b, { cutoff: cluster.now }));
    }
  },

  'a replayed eviction of a forgotten key does not lock out a new client'() {
    const { cluster, a, b, c } = setUp();
    cluster.evict(a, c);
    const evictions = a.state.evictionRecords.map(({ json }) => json);
    cluster.age();
    addRecordsFromMember(a, evictions);
    const accepts = createClient(a);
    cluster.sweep();
    assert(accepts(b));
  },

  'a client accepts a peer whose checkpoint is older or newer than its own'() {
    const { cluster, a, b, c } = setUp();
    const misdated = cluster.createStore();
    a.declare({ kind: 'admit', subject: misdated.self, name: 'misdated', at: 2 * cluster.now });
    cluster.prepareCheckpoint(b);
    // The only chain to this peer leads through `b`, whose eviction keeps keys that are about to be forgotten.
    const server = cluster.join(b);
    cluster.sync();
    cluster.evict(a, b);
    const oldClient = createClient(a);
    cluster.passDays(2, [a, c]);
    cluster.sync();
    assert(a.state.cutoff > server.state.cutoff);
    assert(createClient(a)(server));
    cluster.passDays(5);
    assert(server.state.checkpoint);
    assert(oldClient(server));
  },

  'an eviction keeps no unknown key, for a client that is older or newer than it'() {
    const { cluster, a, c } = setUp();
    const oldClient = createClient(a);
    const hidden = cluster.createStore();
    a.add(c.declare({ kind: 'evict', subject: c.self, kept: [a.self, hidden.self], at: cluster.now }));
    c.declare({ kind: 'admit', subject: hidden.self, name: 'hidden', at: cluster.now });
    cluster.copy(c, hidden);
    const asSigned = { evictions: a.state.evictions };
    assert(oldClient(hidden, asSigned));
    assert(!createClient(a)(hidden, asSigned));
    const { evictions } = JSON.parse(buildMembershipProof(a, a.self, 'x')) as { evictions: unknown };
    assert(!oldClient(hidden, { evictions }));
  },
};
