/** Both sides of the limit in "Late evictions" of docs/internals/ageing.md, and the way out. */
import assert from 'node:assert/strict';
import { createClient } from './client-scenarios.js';
import { addVoters, forgeSecondKey, setUp } from './scenarios.js';
import { DAY_MS } from './trust-cluster.js';

const PROBATION_MS = 3.5 * DAY_MS;

/** The stolen key `c` sends `b` a forged checkpoint with voters. Its eviction reaches `b` after `delayMs`. */
function evictLate(delayMs: number): ReturnType<typeof setUp> & { second: string } {
  const { cluster, a, b, c } = setUp();
  cluster.evict(a, c);
  cluster.admitVanishing(c, 40);
  const second = forgeSecondKey(cluster, c);
  addVoters(cluster, c);
  cluster.copy(c, b);
  cluster.sweep([b]);
  cluster.now += delayMs;
  cluster.sweep([b]);
  cluster.passDays(12, [a, b]);
  return { cluster, a, b, c, second };
}

export const PROBATION_SCENARIOS: Readonly<Record<string, () => void>> = {
  'an eviction in the last moment of the probation voids a forged checkpoint'() {
    const { a, b } = evictLate(PROBATION_MS - 1);
    assert.deepEqual([...b.state.members.keys()], [a.self]);
  },

  'after the probation, a forged checkpoint stays at the deceived peer until that is replaced'() {
    const { cluster, a, b, second } = evictLate(PROBATION_MS);
    assert(b.state.isMember(second));
    assert(!a.state.isMember(second));
    cluster.evict(a, b);
    const replacement = cluster.join(a);
    cluster.passDays(12);
    assert.deepEqual([...replacement.state.members.keys()], [a.self]);
    assert.equal(cluster.meet(b, replacement), 'evicted');
    assert(createClient(a)(replacement));
  },

  'the probation of planted admissions starts when they become valid'() {
    for (const isMember of [true, false]) {
      const { cluster, a, b, c } = setUp();
      cluster.admitVanishing(a, 40);
      const planter = isMember ? cluster.join(c, 'member') : cluster.createStore();
      cluster.online.delete(planter);
      const voters = addVoters(cluster, planter);
      cluster.copy(planter, c);
      cluster.passDays(5);
      cluster.evict(a, c);
      c.declare({ kind: 'admit', subject: planter.self, name: 'planter', at: cluster.now });
      const second = forgeSecondKey(cluster, c);
      for (const voter of voters) {
        voter.renewPresence({ at: cluster.now, checkpoint: c.state.checkpoint?.statement.subject });
        cluster.copy(voter, c);
      }
      cluster.copy(c, b);
      cluster.sweep([b]);
      cluster.passDays(5);
      assert(!b.state.isMember(second));
    }
  },
};
