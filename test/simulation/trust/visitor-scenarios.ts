/** Scenarios for a peer that starts a new probation with each of its rare visits, and leaves before the end. */
import assert from 'node:assert/strict';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import { addVoters, forgeSecondKey, setUp } from './scenarios.js';
import { DAY_MS, type TrustCluster } from './trust-cluster.js';

const VISITS = 12;

/** Replaces keys for ten days without the visitor, which then returns for one sweep. */
function visit(cluster: TrustCluster, visitor: TrustStore, newKeys: number): void {
  const others = [...cluster.online].filter((store) => store !== visitor);
  cluster.admitVanishing(others[0] as TrustStore, newKeys);
  cluster.passDays(10, others);
  cluster.passDays(1);
}

/** Gives `b` a forged checkpoint and backdated voters, and returns the key that the checkpoint adds. */
function deceive({ cluster, a, b, c }: ReturnType<typeof setUp>): string {
  cluster.admitVanishing(c, 40);
  const second = forgeSecondKey(cluster, c);
  // The eviction keeps the forged checkpoint and its adoption valid, but not the voters.
  cluster.copy(c, a);
  cluster.evict(a, c);
  addVoters(cluster, c);
  cluster.copy(c, b);
  cluster.sweep([b]);
  return second;
}

export const VISITOR_SCENARIOS: Readonly<Record<string, () => void>> = {
  'a visitor follows the checkpoints'() {
    for (const newKeys of [20, 70]) {
      const { cluster, a, c } = setUp();
      for (let i = 0; i < VISITS; i++) {
        const { cutoff } = a.state;
        visit(cluster, c, newKeys);
        assert(c.state.cutoff >= cutoff, 'the visitor must be at most one visit behind');
      }
      assert(c.state.checkpoint);
    }
  },

  'a visitor follows the checkpoints while all other admins are replaced'() {
    const { cluster, a, b, c } = setUp();
    let admins = [a, b];
    for (let i = 0; i < VISITS; i++) {
      admins = admins.map((old) => {
        const successor = cluster.join(old);
        cluster.evict(successor, old);
        return successor;
      });
      visit(cluster, c, 40);
    }
    assert(c.state.cutoff > cluster.now - 60 * DAY_MS);
    for (const { self } of admins) assert(c.state.isMember(self));
  },

  'a visitor follows the checkpoints while old admins are evicted'() {
    const { cluster, a, c } = setUp();
    const oldAdmins = Array.from({ length: VISITS }, () => cluster.join());
    for (const admin of oldAdmins) cluster.admitVanishing(admin, 1);
    cluster.sync();
    for (const admin of oldAdmins) {
      const { cutoff } = a.state;
      // The evictor does not keep the admissions that its checkpoint has replaced. The visitor still has them.
      cluster.sweep([a]);
      cluster.evict(a, admin);
      visit(cluster, c, 20);
      assert(c.state.cutoff >= cutoff, 'the visitor must be at most one visit behind');
    }
  },

  'a visitor drops a forged checkpoint when the eviction arrives with its next visit'() {
    const peers = setUp();
    const second = deceive(peers);
    visit(peers.cluster, peers.b, 1);
    assert(!peers.b.state.isMember(second));
  },

  'a second stolen key cannot confirm a checkpoint whose voters are void'() {
    const peers = setUp();
    const { cluster, b, c } = peers;
    const accomplice = cluster.join();
    cluster.sync();
    cluster.online.delete(accomplice);
    const second = deceive(peers);
    accomplice.renewPresence({ at: cluster.now, checkpoint: c.state.checkpoint?.statement.subject });
    cluster.copy(accomplice, b);
    visit(cluster, b, 1);
    assert(!b.state.isMember(second));
  },

  'a visitor needs a current admin to confirm a checkpoint whose voters are evicted'() {
    const { cluster, a, b, c } = setUp();
    cluster.admitVanishing(c, 40);
    const second = forgeSecondKey(cluster, c);
    const voters = addVoters(cluster, c);
    cluster.sync();
    cluster.sweep([b]);
    for (const stolen of [c, ...voters]) cluster.evict(a, stolen);
    visit(cluster, b, 1);
    assert(!b.state.isMember(second));
  },

  'more backdated records do not end a probation early'() {
    const peers = setUp();
    const { cluster, b, c } = peers;
    const second = deceive(peers);
    addVoters(cluster, c);
    cluster.copy(c, b);
    cluster.passDays(1, [b]);
    assert(!b.state.isMember(second));
  },
};
