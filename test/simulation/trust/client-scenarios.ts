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

export const CLIENT_SCENARIOS: Readonly<Record<string, () => void>> = {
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
