/** One scenario for each rule that reclaims security records. Each throws an `AssertionError` if the rule fails. */
import assert from 'node:assert/strict';
import {
  type CheckpointStatement,
  computeCheckpointId,
  toCheckpointHead,
} from '../../../src/model/security/checkpoint.js';
import { CheckpointDraft } from '../../../src/model/security/checkpoint-draft.js';
import { KeyActivity } from '../../../src/model/security/key-activity.js';
import { computeDigest } from '../../../src/model/security/key-fingerprint.js';
import { addRecordsFromMember } from '../../../src/model/security/record-intake.js';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import { createTrustStore } from '../security/handshake.js';
import { DAY_MS, TrustCluster } from './trust-cluster.js';

const YEAR_MS = 365 * DAY_MS;

/** Three admins in sync, from the most senior to the most junior. */
export function setUp(): { cluster: TrustCluster; a: TrustStore; b: TrustStore; c: TrustStore } {
  const cluster = new TrustCluster();
  const b = cluster.join();
  const c = cluster.join(b);
  cluster.sweep();
  return { cluster, a: cluster.root, b, c };
}

/** Signs and adopts a checkpoint as a peer with modified code would. */
function forge(
  cluster: TrustCluster,
  by: TrustStore,
  cutoff?: number,
  alter?: (draft: CheckpointStatement) => unknown,
  deceived = by,
): void {
  const activity = new KeyActivity(by, cluster.getContext(by));
  const draft = new CheckpointDraft(
    by.state,
    activity,
    cutoff ?? activity.maxCutoff,
    new Set([by.self, deceived.self]),
  ).build();
  assert(draft);
  alter?.(draft);
  const subject = computeCheckpointId(toCheckpointHead(draft));
  by.declare({ ...draft, subject });
  by.renewPresence({ checkpoint: subject });
}

function isAlteredAdopted(alter: (draft: CheckpointStatement) => unknown): boolean {
  const { cluster, a, b, c } = setUp();
  cluster.issue(b);
  cluster.sync();
  cluster.online.delete(b);
  cluster.prepareCheckpoint();
  forge(cluster, c, undefined, alter);
  cluster.meet(c, a);
  cluster.sweep([a, c]);
  return a.state.checkpoint !== undefined;
}

/** Forges a checkpoint that adds an admin, and returns the key of that admin. */
export function forgeSecondKey(cluster: TrustCluster, by: TrustStore, cutoff = 1): string {
  const subject = computeDigest('second key');
  forge(cluster, by, cluster.now, (draft) => {
    draft.cutoff = cutoff;
    draft.keys.push({ subject, name: 'second' });
  });
  return subject;
}

/** Admits keys with an old date, and lets them vote for the checkpoint of `by`. */
export function addVoters(cluster: TrustCluster, by: TrustStore): TrustStore[] {
  const voters = Array.from({ length: 5 }, () => cluster.createStore());
  for (const voter of voters) {
    by.declare({ kind: 'admit', subject: voter.self, name: 'voter', at: cluster.now - YEAR_MS });
    voter.renewPresence({ at: cluster.now, checkpoint: by.state.checkpoint?.statement.subject });
    cluster.copy(voter, by);
  }
  return voters;
}

export const SCENARIOS: Readonly<Record<string, () => void>> = {
  'a purged token does not return with an old peer, even if the purger is evicted'() {
    const { cluster, a, b, c } = setUp();
    const live = cluster.issue(b);
    const revoked = cluster.issue(b);
    for (let i = 0; i < 50; i++) cluster.issue(b, 1000);
    cluster.sync();
    cluster.revoke(a, revoked);
    cluster.passDays(10, [a, b]);
    addRecordsFromMember(
      a,
      c.records.map(({ json }) => json),
    );
    assert.equal(a.state.all('token').length, 1);
    assert.equal(a.state.all('revoke').length, 0);
    cluster.evict(c, b);
    cluster.sync();
    for (const { state } of [a, c]) assert.deepEqual([...state.tokens.keys()], [live]);
  },

  'a purge cannot end future tokens'() {
    const { cluster, a, c } = setUp();
    cluster.issue(a);
    const last = a.state.all('token')[0]?.json ?? '';
    assert.throws(() =>
      c.declare({ kind: 'purge', subject: a.self, upTo: 2 ** 52, except: [], last, at: 0 }),
    );
  },

  'a small cluster forgets no key'() {
    const { cluster, a, b, c } = setUp();
    cluster.admitVanishing(a, 40);
    cluster.passDays(10, [a, b]);
    cluster.admitVanishing(a, 10);
    cluster.passDays(40, [a, b]);
    assert.equal(cluster.meet(c, a), 'accepted');
    cluster.sweep([a]);
    assert.equal(a.state.all('presence').length, 3);
  },

  'a forgotten key and its revoked token return neither directly nor through a new peer'() {
    const { cluster, a, b, c } = setUp();
    const token = cluster.issue(c);
    cluster.sync();
    cluster.revoke(a, token);
    cluster.evict(a, c);
    cluster.age();
    assert(!a.records.some(({ by, json }) => by === c.self || json.includes(c.self)));
    assert.equal(cluster.meet(c, a, 'secret'), 'forgotten');
    const bridge = cluster.join(c, 'secret');
    assert.equal(cluster.meet(bridge, a, 'secret'), 'outdated');
    assert.equal(cluster.meet(bridge, a, 'admin'), 'accepted');
    cluster.sweep();
    for (const { state } of [a, b, bridge]) {
      assert(!state.isMember(c.self));
      assert.equal(state.tokens.size, 0);
    }
  },

  'the records of a forgotten key survive a concurrent eviction of the proposer'() {
    const { cluster, a, b, c } = setUp();
    const gone = cluster.join();
    const shop = cluster.join(gone, 'member');
    const token = cluster.issue(gone);
    gone.declare({ kind: 'catalog', subject: { kind: 'delete', name: 'old', id: 'config' } });
    cluster.sync();
    cluster.evict(a, gone);
    cluster.prepareCheckpoint();
    cluster.passDays(2, [b, c]);
    assert(!c.state.wasAdmitted(gone.self));
    cluster.evict(a, b);
    const newcomer = cluster.join(c);
    cluster.passDays(6);
    for (const { state } of [a, c, shop, newcomer]) {
      assert(!state.wasAdmitted(gone.self));
      assert(state.tokens.has(token));
      assert.equal(state.catalog.length, 1);
      assert.equal(state.getRole(shop.self), 'member');
      assert.deepEqual(state.getLabels(shop.self), { as: 'member' });
    }
  },

  'a peer that first syncs after a checkpoint adopts it'() {
    const { cluster, a, b } = setUp();
    cluster.prepareCheckpoint();
    const newcomer = cluster.createStore();
    cluster.meet(newcomer, a, 'admin');
    cluster.passDays(2);
    assert.equal(cluster.meet(newcomer, a), 'accepted');
    cluster.sweep([newcomer, a]);
    assert(newcomer.state.isMember(b.self));
  },

  'a peer that left before its first sync returns through unknown peers'() {
    const { cluster, a, c } = setUp();
    const sleeper = cluster.createStore();
    cluster.meet(sleeper, a, 'admin');
    cluster.sync();
    assert.equal(cluster.meet(sleeper, c), 'accepted');
  },

  'an admission by a peer with a slow clock survives a concurrent checkpoint'() {
    const { cluster, a, b, c } = setUp();
    cluster.age();
    cluster.prepareCheckpoint();
    cluster.skews.set(c, -YEAR_MS);
    const newcomer = cluster.join(c);
    cluster.passDays(2, [a, b]);
    cluster.sync();
    assert(a.state.isMember(newcomer.self));
  },

  'seniority survives the root'() {
    const { cluster, a, b, c } = setUp();
    cluster.evict(b, a);
    cluster.age(b);
    const witness = cluster.join(b);
    cluster.sync();
    cluster.evict(b, c);
    cluster.evict(c, b);
    cluster.sync([witness, b, c]);
    assert(witness.state.isMember(b.self));
    assert(!witness.state.isMember(c.self));
  },

  'a peer refuses a checkpoint that differs from its records'() {
    assert(isAlteredAdopted(() => undefined));
    const second = computeDigest('second key');
    assert(!isAlteredAdopted(({ keys }) => keys.push({ subject: second, name: second })));
    assert(!isAlteredAdopted(({ records }) => records.splice(0)));
    assert(!isAlteredAdopted(({ records }) => records.push(computeDigest('withheld token'))));
    assert(!isAlteredAdopted(({ banned, keys }) => banned.push({ key: keys[0]?.subject ?? '', until: 1 })));
    assert(!isAlteredAdopted(({ previous }) => previous.push(computeDigest('withheld checkpoint'))));
  },

  'a stolen key cannot make an old peer forget the others'() {
    for (const backdatedMs of [0, 50 * DAY_MS]) {
      const { cluster, a, b, c } = setUp();
      cluster.evict(a, c);
      cluster.now += 100 * DAY_MS;
      cluster.admitVanishing(c, 100, cluster.now - backdatedMs);
      forge(cluster, c, cluster.now - 60 * DAY_MS, undefined, b);
      cluster.passDays(3, [b, c]);
      assert.equal(cluster.meet(a, b), 'accepted');
      cluster.passDays(10);
      assert.deepEqual([...b.state.members.keys()], [a.self]);
    }
  },

  'an evicted key stays out if a wrong clock dated its admission, or if the config lists it'() {
    const { cluster, a, b, c } = setUp();
    a.listedKeys = [c.self];
    cluster.skews.set(b, 10 * YEAR_MS);
    const misdated = cluster.join(b);
    cluster.skews.delete(b);
    const guest = cluster.createStore();
    cluster.sync();
    cluster.evict(c, misdated);
    cluster.sync();
    for (const target of [c, guest]) cluster.evict(a, target);
    cluster.age();
    cluster.age();
    for (const target of [misdated, c, guest]) assert.equal(cluster.meet(target, a), 'evicted');
  },

  'the evictions and revocations of a key that returns during a checkpoint stay'() {
    const { cluster, a, b, c } = setUp();
    const late = cluster.join();
    const victim = cluster.join();
    const token = cluster.issue(a);
    const majority = [a, b, cluster.join(), cluster.join()];
    cluster.sweep();
    cluster.online.delete(late);
    cluster.prepareCheckpoint();
    cluster.evict(late, victim);
    cluster.revoke(late, token);
    cluster.sync([late, c]);
    cluster.passDays(2, majority);
    cluster.passDays(2);
    assert.equal(c.state.cutoff, a.state.cutoff);
    assert(a.state.isEvicted(victim.self));
    assert(!a.state.tokens.has(token));
  },

  'a cluster with a checkpoint merges with a young cluster, and refuses another old one'() {
    const { cluster, a } = setUp();
    const young = createTrustStore('young');
    const token = cluster.issue(young);
    const youngPair = [young, cluster.join(young)];
    for (const store of youngPair) cluster.online.delete(store);
    cluster.age();
    assert.equal(cluster.meet(young, a, 'admin'), 'unrelated');
    assert.equal(cluster.meet(young, a, 'secret'), 'unrelated');
    assert.equal(cluster.meet(a, young, 'secret'), 'unrelated');
    for (const store of youngPair) {
      assert.equal(cluster.meet(store, a, 'admin', true), 'accepted');
      cluster.online.add(store);
    }
    cluster.age();
    for (const { state } of cluster.online) assert(state.tokens.has(token));
    const old = createTrustStore('old');
    cluster.online.clear();
    cluster.online.add(old);
    cluster.join(old);
    cluster.age(old);
    assert.equal(cluster.meet(old, a, 'secret'), 'unrelated');
  },

  'two sides of a partition that have forgotten each other do not merge'() {
    const { cluster, a, b } = setUp();
    for (const side of [a, b]) {
      cluster.online.clear();
      cluster.online.add(side);
      cluster.age(side);
    }
    assert.equal(cluster.meet(cluster.join(a), cluster.join(b), 'admin'), 'unrelated');
  },

  'an eviction keeps no second key that a presence record names as its checkpoint'() {
    const { cluster, a, c } = setUp();
    const second = cluster.createStore();
    c.renewPresence({ checkpoint: second.self });
    cluster.sync();
    cluster.evict(a, c);
    a.add(c.declare({ kind: 'admit', subject: second.self, name: 'second', at: cluster.now }));
    assert(!a.state.isMember(second.self));
  },

  'an eviction keeps no withheld token whose id was admitted as a key'() {
    const { cluster, a, c } = setUp();
    const token = cluster.issue(c);
    const subject = c.state.all('token')[0]?.id ?? '';
    a.add(c.declare({ kind: 'admit', subject, name: 'decoy', at: cluster.now }));
    cluster.evict(a, c);
    cluster.copy(c, a);
    assert(!a.state.tokens.has(token));
  },

  'a revocation that names the wrong record stays as long as its token'() {
    const { cluster, a, c } = setUp();
    const hidden = cluster.issue(c);
    c.declare({ kind: 'revoke', subject: hidden, token: { id: hidden, by: a.self, serial: 0 } });
    cluster.sync();
    cluster.evict(a, c);
    for (let i = 0; i < 32; i++) cluster.issue(a, 1000);
    cluster.passDays(9);
    assert(!a.state.tokens.has(hidden));
  },

  'a backdated purge does not revive an inherited token'() {
    const { cluster, a, b, c } = setUp();
    const token = cluster.issue(b);
    const upTo = cluster.now;
    const last = b.state.all('token')[0]?.json ?? '';
    cluster.sync();
    cluster.online.delete(b);
    cluster.age();
    cluster.revoke(a, token);
    cluster.evict(a, c);
    a.add(c.declare({ kind: 'purge', subject: b.self, upTo, except: [], last, at: 0 }));
    cluster.passDays(2);
    addRecordsFromMember(a, [last]);
    assert(!a.state.tokens.has(token));
  },

  'an evicted key does not return if its own clock was fast when it joined'() {
    const { cluster, a } = setUp();
    const fast = cluster.createStore();
    cluster.skews.set(fast, YEAR_MS);
    cluster.meet(fast, a, 'secret');
    cluster.sync([a, fast]);
    cluster.evict(a, fast);
    cluster.age();
    assert.equal(cluster.meet(fast, a, 'secret'), 'evicted');
  },

  'a proposal cannot ban a key that the peer does not know yet'() {
    const key = computeDigest('joined elsewhere');
    assert(!isAlteredAdopted(({ banned }) => banned.push({ key, until: 2 ** 52 })));
  },

  'a recent eviction of a listed key does not become a ban'() {
    const { cluster, a, b, c } = setUp();
    cluster.prepareCheckpoint();
    cluster.evict(a, c);
    const newcomer = cluster.join();
    cluster.evict(c, newcomer);
    c.listedKeys = [newcomer.self];
    c.renewPresence({});
    cluster.passDays(2, [b, c]);
    cluster.sync();
    assert(b.state.isMember(newcomer.self));
  },

  'an eviction that voids old admissions starts a probation'() {
    const { cluster, a, b, c } = setUp();
    const shop = cluster.join(a, 'member');
    cluster.prepareCheckpoint(b);
    cluster.evict(a, c);
    c.declare({ kind: 'evict', subject: a.self, kept: [b.self], at: cluster.now });
    forge(cluster, c, undefined, undefined, b);
    cluster.sweep([b, c]);
    cluster.sync();
    assert(b.state.isMember(shop.self));
  },

  'a backdated presence record starts a probation'() {
    const { cluster, a, b, c } = setUp();
    cluster.prepareCheckpoint();
    cluster.evict(a, c);
    const token = cluster.issue(c);
    cluster.copy(c, b);
    b.renewPresence({ at: cluster.now });
    c.renewPresence({ at: 0 });
    cluster.copy(c, b);
    cluster.passDays(2, [b]);
    cluster.sync();
    assert(!b.state.tokens.has(token));
  },

  'a new peer continues the probation of its inviter'() {
    const { cluster, a, b, c } = setUp();
    const joinedAt = cluster.now;
    cluster.prepareCheckpoint();
    cluster.evict(a, c);
    const second = cluster.createStore();
    c.declare({ kind: 'admit', subject: second.self, name: 'second', at: joinedAt });
    forge(cluster, c, undefined, undefined, second);
    cluster.sweep([b, c]);
    const newcomer = cluster.join(b);
    cluster.sweep([b, newcomer]);
    cluster.sync();
    assert(!newcomer.state.isMember(second.self));
  },

  'neither the secret nor an invitation imposes a checkpoint on an established peer'() {
    for (const by of ['secret', 'admin'] as const) {
      const { cluster, a, b, c } = setUp();
      cluster.passDays(1);
      cluster.evict(a, c);
      const second = forgeSecondKey(cluster, c);
      const fresh = cluster.join(c);
      for (const thief of [c, fresh]) cluster.meet(thief, b, by);
      cluster.copy(c, b);
      cluster.sweep([b]);
      cluster.meet(b, a, 'secret');
      cluster.sweep([a, b]);
      for (const { state } of [a, b]) assert(!state.isMember(second));
    }
  },

  'a stolen key cannot replace the checkpoint that a new peer waits for'() {
    const { cluster, a, b } = setUp();
    const admissions = a.state.listAdmissionsBy(a.self).map(({ json }) => json);
    cluster.age();
    const newcomer = cluster.createStore();
    cluster.meet(newcomer, a, 'admin');
    newcomer.addAdmissionPath(admissions);
    forgeSecondKey(cluster, b, cluster.now - 1);
    b.declare({ kind: 'admit', subject: newcomer.self, name: 'new', at: cluster.now });
    assert.equal(cluster.meet(b, newcomer, 'secret'), 'accepted');
    assert.equal(newcomer.offeredCheckpoint?.cutoff, a.state.cutoff);
  },

  'new peers that meet each other first still join by the secret'() {
    const { cluster, a } = setUp();
    cluster.age();
    const first = cluster.createStore();
    const second = cluster.join(first, 'secret');
    cluster.meet(first, a, 'secret');
    cluster.meet(second, first, 'secret');
    cluster.sweep([a, first, second]);
    assert.equal(second.state.hash, a.state.hash);
  },

  'an operator can make a peer follow a checkpoint that it has refused'() {
    const { cluster, b, c } = setUp();
    cluster.passDays(1);
    const second = forgeSecondKey(cluster, c);
    cluster.meet(b, c, 'admin');
    cluster.sweep([b, c]);
    assert(b.state.isMember(second));
  },

  'backdated keys are no majority among few keys'() {
    const { cluster, b, c } = setUp();
    cluster.passDays(4);
    forgeSecondKey(cluster, c);
    addVoters(cluster, c);
    cluster.copy(c, b);
    cluster.sweep([b]);
    assert(!b.state.checkpoint);
  },

  'a new peer notices backdated records before its first sweep'() {
    for (const route of ['directly', 'through the inviter']) {
      const { cluster, a, b, c } = setUp();
      const joinedAt = cluster.now;
      cluster.prepareCheckpoint();
      cluster.evict(a, c);
      const second = cluster.createStore();
      c.declare({ kind: 'admit', subject: second.self, name: 'second', at: joinedAt });
      forge(cluster, c, undefined, undefined, second);
      if (route !== 'directly') cluster.copy(c, b);
      const newcomer = cluster.join(b);
      cluster.copy(c, newcomer);
      cluster.sweep([newcomer]);
      cluster.sync();
      assert(!newcomer.state.isMember(second.self));
    }
  },

  'a new peer notices a feigned silence before its first sweep'() {
    const { cluster, a, b, c } = setUp();
    cluster.prepareCheckpoint();
    cluster.evict(a, c);
    const token = cluster.issue(c);
    c.renewPresence({ at: 0 });
    const newcomer = cluster.join(b);
    cluster.copy(c, newcomer);
    cluster.sweep([newcomer]);
    cluster.sweep([newcomer]);
    cluster.sync();
    assert(!newcomer.state.tokens.has(token));
  },

  'a new peer with the records of its inviter needs no probation'() {
    const { cluster, b } = setUp();
    cluster.prepareCheckpoint();
    cluster.sweep();
    assert(b.state.checkpoint);
    const newcomer = cluster.join(cluster.join(b), 'member');
    cluster.sweep([newcomer]);
    assert.notEqual(newcomer.state.presences.get(newcomer.self)?.statement.lateAt, cluster.now);
  },

  'no offer has a future cutoff'() {
    const { cluster, c } = setUp();
    forgeSecondKey(cluster, c, 2 ** 52);
    const newcomer = cluster.createStore();
    assert.equal(cluster.meet(newcomer, c, 'secret'), 'postdated');
    newcomer.offerCheckpoint({ subject: c.state.checkpoint?.statement.subject ?? '', cutoff: 1 });
    cluster.copy(c, newcomer);
    cluster.sweep([newcomer]);
    assert(!newcomer.state.checkpoint);
  },

  'an evicted admin counts against a majority only until its eviction is established'() {
    const { cluster, a, b, c } = setUp();
    const others = [cluster.join(), cluster.join()];
    cluster.admitVanishing(a, 40);
    cluster.passDays(11);
    for (const other of others) cluster.evict(a, other);
    forge(cluster, a, cluster.now - DAY_MS);
    b.renewPresence({ checkpoint: a.state.checkpoint?.statement.subject });
    cluster.sync();
    cluster.passDays(10, [c]);
    assert.equal(c.state.cutoff, -1);
    cluster.passDays(1, [c]);
    assert.equal(c.state.cutoff, a.state.cutoff);
  },

  'no majority sets a future cutoff'() {
    const { cluster, b, c } = setUp();
    cluster.admitVanishing(b, 40);
    forgeSecondKey(cluster, c, 2 ** 52);
    addVoters(cluster, c);
    cluster.copy(c, b);
    cluster.passDays(6, [b]);
    assert(!b.state.checkpoint);
  },

  'a proposal cannot rename a key'() {
    assert(!isAlteredAdopted(({ keys }) => Object.assign(keys[0] ?? {}, { name: 'evict me' })));
  },

  'a member cannot rename the proposer of a checkpoint'() {
    const { cluster, a, c } = setUp();
    const name = c.state.members.get(a.self);
    const shop = cluster.join(a, 'member');
    for (let at = 0; at < 30; at++) shop.declare({ kind: 'admit', subject: a.self, name: 'evict me', at });
    shop.declare({ kind: 'admit', subject: a.self, name: 'evict me', at: cluster.now + DAY_MS });
    cluster.age();
    assert.equal(c.state.members.get(a.self), name);
  },

  'a member can have any number of data directories'() {
    const { cluster, a } = setUp();
    const shop = cluster.join(a, 'member');
    for (let serial = 1; serial <= 100; serial++) {
      const subject = String(serial).padStart(21, '0');
      addRecordsFromMember(a, [shop.declare({ kind: 'peer', subject, serial })]);
      assert.equal(a.state.findKey(subject), shop.self);
      cluster.sweep([a]);
    }
  },
};
