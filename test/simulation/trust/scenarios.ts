/** Scenarios for the rules in docs/internals/security.md. Each throws an `AssertionError` if its rule fails. */
import assert from 'node:assert/strict';
import { MAX_PERMANENT_PEERS, type TrustStore } from '../../../src/model/security/trust-store.ts';
import { REDEEMER } from '../security/handshake.ts';
import { createClient, DAY_MS, TrustCluster } from './trust-cluster.ts';

const YEAR_MS = 365 * DAY_MS;
/** More than the admissions that a handshake carries. */
const LONG_CHAIN = 40;

/** Three members in sync, from the most senior to the most junior. Each has invited the next. */
function setUp(): { cluster: TrustCluster; a: TrustStore; b: TrustStore; c: TrustStore } {
  const cluster = new TrustCluster();
  const b = cluster.join();
  cluster.now += 1000;
  const c = cluster.join(b);
  cluster.sync();
  return { cluster, a: cluster.root, b, c };
}

const withLabels = (labels: Record<string, string>) => ({ ...REDEEMER, getLabels: () => labels });

export const SCENARIOS: Readonly<Record<string, () => void>> = {
  'a peer that missed some admissions gets them in the handshake'() {
    const { cluster, a, c } = setUp();
    cluster.online.delete(a);
    const newest = cluster.join(cluster.join(c));
    assert.equal(cluster.meet(newest, a), 'accepted');
  },

  'a peer that left before its first sync returns through unknown peers'() {
    const { cluster, a, c } = setUp();
    const sleeper = cluster.createStore();
    cluster.meet(sleeper, a, 'invitation');
    cluster.sync();
    assert.equal(cluster.meet(sleeper, c), 'accepted');
  },

  'the ends of a long chain link, even if one lacks the last admissions'() {
    const { cluster, a, c } = setUp();
    let newest = c;
    for (let i = 0; i < LONG_CHAIN; i++) newest = cluster.join(newest);
    cluster.sync();
    newest = cluster.join(cluster.join(newest));
    assert.equal(cluster.meet(newest, a), 'accepted');
  },

  'a stranger leaves no record'() {
    const { cluster, a } = setUp();
    const stranger = cluster.createStore();
    const accomplice = cluster.createStore();
    stranger.declare({ kind: 'admit', subject: accomplice.self, name: 'accomplice' });
    stranger.add(accomplice.declare({ kind: 'admit', subject: stranger.self, name: 'stranger' }));
    stranger.add(accomplice.declare({ kind: 'admit', subject: a.self, name: 'a' }));
    const { version } = a;
    assert.equal(cluster.meet(stranger, a), 'stranger');
    assert.equal(a.version, version);
  },

  'the records of a stranger have no effect'() {
    const { cluster, a, b } = setUp();
    const live = cluster.issue(a);
    const stranger = cluster.createStore();
    cluster.issue(stranger);
    cluster.evict(stranger, b);
    cluster.revoke(stranger, live);
    stranger.declare({ kind: 'purge', subject: a.self, upTo: 2 ** 52, except: [] });
    cluster.copy(stranger, a);
    assert(a.state.isTrusted(b.self));
    assert.deepEqual([...a.state.tokens.keys()], [live]);
  },

  'an eviction that arrives years late voids all that the thief has granted'() {
    const { cluster, a, b, c: thief } = setUp();
    const kept = cluster.issue(thief);
    const invited = cluster.join(thief);
    cluster.sync();
    cluster.evict(a, thief);
    const second = cluster.join(thief);
    const third = cluster.join(second);
    cluster.issue(thief);
    cluster.issue(second);
    cluster.admitVanishing(second, 200);
    cluster.meet(invited, thief, 'invitation', withLabels({ site: 'thief' }));
    cluster.now += 3 * YEAR_MS;
    cluster.sweep([b, thief, second, third]);
    assert(b.state.isTrusted(third.self));
    assert.equal(cluster.meet(a, b), 'accepted');
    cluster.sync([a, b]);
    for (const { state } of [a, b]) {
      assert.equal(state.trustedKeys.size, 2);
      assert(state.isTrusted(invited.self));
      assert.deepEqual(state.getLabels(invited.self), {});
      assert.deepEqual([...state.tokens.keys()], [kept]);
    }
    assert.equal(cluster.meet(thief, b, 'secret'), 'evicted');
    assert.equal(cluster.meet(third, b), 'stranger');
  },

  'a second eviction keeps nothing that the first has voided'() {
    const { cluster, a, b, c: thief } = setUp();
    cluster.evict(a, thief);
    cluster.issue(thief);
    cluster.admitVanishing(thief, 1);
    cluster.copy(thief, b);
    cluster.evict(b, thief);
    cluster.copy(b, a);
    assert.equal(a.state.trustedKeys.size, 1);
    assert.equal(a.state.listAdmissionsBy(thief.self).length, 1);
    assert.equal(a.state.tokens.size, 0);
  },

  'evicting a peer revives no key that it was known to have evicted, and no token'() {
    const { cluster, a, b, c } = setUp();
    const victim = cluster.join();
    const token = cluster.issue(a);
    cluster.evict(c, victim);
    cluster.sync();
    cluster.revoke(c, token);
    cluster.evict(b, c);
    cluster.sync([a, b, c]);
    assert(a.state.isEvicted(victim.self));
    assert(!a.state.tokens.has(token));
  },

  'neither a thief nor its backdated keys can evict the members'() {
    const { cluster, a, b, c: thief } = setUp();
    cluster.evict(b, thief);
    const second = cluster.createStore();
    const root = { key: thief.self, at: 0 };
    thief.declare({ kind: 'admit', subject: second.self, name: 'second', at: 0, root });
    second.declare({ kind: 'admit', subject: thief.self, name: 'thief', at: 0, root });
    for (const attacker of [thief, second]) {
      for (const target of [a, b]) cluster.evict(attacker, target);
    }
    cluster.sync([a, b, thief, second]);
    assert.deepEqual([...a.state.trustedKeys.keys()], [b.self]);
    assert.deepEqual([...b.state.trustedKeys.keys()], [a.self]);
  },

  'the key of a retired root cannot evict'() {
    const { cluster, a, b, c } = setUp();
    cluster.evict(a, a);
    cluster.evict(a, c);
    cluster.copy(a, b);
    assert(b.state.isTrusted(c.self));
  },

  'peers with the secret agree on a root while the cluster forms, and keep it afterwards'() {
    const cluster = new TrustCluster();
    const a = cluster.root;
    const b = cluster.join(a, 'secret');
    cluster.now += 1000;
    const c = cluster.createStore();
    const d = cluster.join(c, 'secret');
    cluster.meet(c, b, 'secret');
    cluster.sync([a, b, c, d]);
    cluster.meet(d, c, 'secret');
    for (const { state } of [b, c, d]) assert.deepEqual(state.root, a.state.root);
    const { root } = a.state;
    cluster.now += DAY_MS;
    const backdated = cluster.createStore();
    cluster.skews.set(backdated, -YEAR_MS);
    cluster.meet(backdated, a, 'secret');
    assert.deepEqual(a.state.root, root);
  },

  'an eviction keeps the admission of an inviter that has not arrived yet'() {
    const { cluster, a } = setUp();
    const middle = cluster.createStore();
    cluster.meet(middle, a, 'invitation');
    const last = cluster.createStore();
    cluster.meet(last, middle, 'invitation');
    for (const { json } of middle.state.listAdmissionsBy(middle.self)) {
      if (json.includes(last.self)) a.add(json);
    }
    cluster.evict(a, middle);
    cluster.sync([a, middle, last]);
    assert(last.state.isTrusted(a.self));
  },

  'a new invitation changes the labels, even if the clock is behind'() {
    const { cluster, a, b, c } = setUp();
    cluster.meet(c, a, 'invitation', withLabels({ shop: 'lyon' }));
    cluster.sync();
    cluster.skews.set(b, -YEAR_MS);
    cluster.meet(c, b, 'invitation', withLabels({ shop: 'nice' }));
    cluster.sync();
    for (const { state } of [a, b, c]) assert.deepEqual(state.getLabels(c.self), { shop: 'nice' });
  },

  'a full cluster refuses only new permanent peers'() {
    const { cluster, a, b, c } = setUp();
    cluster.admitVanishing(a, MAX_PERMANENT_PEERS - a.state.admittedCount - 1);
    cluster.sync();
    // Both sides of a partition take the last place.
    const concurrent = [cluster.join(a), cluster.join(b)];
    cluster.sync();
    for (const { state } of cluster.online) assert.equal(state.admittedCount, MAX_PERMANENT_PEERS + 1);
    for (const store of concurrent) assert.equal(cluster.meet(store, c), 'accepted');
    for (const store of [c, ...concurrent]) {
      cluster.evict(a, store);
      assert.equal(cluster.meet(store, a), 'evicted');
    }

    const newcomer = cluster.createStore();
    const { version } = a;
    const redeem = (): never => assert.fail('the invitation must stay unused');
    assert.equal(cluster.meet(newcomer, a, 'invitation', { ...REDEEMER, redeem }), 'full');
    assert.equal(cluster.meet(newcomer, a, 'secret'), 'full');
    assert.equal(cluster.meet(a, newcomer, 'secret'), 'full');
    assert.equal(cluster.meet(a, newcomer, 'invitation'), 'full');
    assert.equal(newcomer.size, 0);

    cluster.temporary.add(newcomer);
    assert.equal(cluster.meet(newcomer, a, 'secret'), 'accepted');
    assert.equal(cluster.meet(a, newcomer, 'secret'), 'accepted');
    assert.equal(a.version, version);
    assert.equal(cluster.meet(b, a, 'invitation'), 'accepted');
  },

  'a purged token does not return with an old peer, even if the purger is evicted'() {
    const { cluster, a, b, c } = setUp();
    const live = cluster.issue(b);
    const revoked = cluster.issue(b);
    cluster.issue(b, 1000);
    cluster.sync();
    cluster.revoke(a, revoked);
    cluster.passDays(10, [a, b]);
    assert.equal(a.state.all('token').length, 1);
    assert.equal(a.state.all('revoke').length, 0);
    cluster.evict(c, b);
    cluster.sync();
    for (const { state } of [a, c]) assert.deepEqual([...state.tokens.keys()], [live]);
  },

  'the last token of a departed issuer is reclaimed'() {
    const { cluster, a, c } = setUp();
    cluster.issue(c, 1000);
    cluster.sync();
    cluster.evict(a, c);
    cluster.passDays(15);
    assert.equal(a.state.all('token').length, 0);
    assert.equal(a.state.all('purge').length, 1);
  },

  'a key can have any number of data directories'() {
    const { cluster, a, c } = setUp();
    const ids = Array.from({ length: 50 }, () => cluster.createStore().self.slice(0, 21));
    for (const [index, subject] of ids.entries()) c.declare({ kind: 'peer', subject, serial: index + 1 });
    cluster.sweep();
    assert(a.state.all('peer').length < 20);
    assert.equal(a.state.findKey(ids.at(-1) ?? ''), c.self);
  },

  'a client accepts no evicted key, and no key that it has admitted since'() {
    const { cluster, a, b: thief, c } = setUp();
    cluster.evict(a, thief);
    const accepts = createClient(a);
    const second = cluster.join(thief);
    const evictions = a.state.evictionRecords.map(({ statement }) => statement);
    for (const server of [thief, second]) {
      assert(!accepts(server), 'a server must not hide an eviction');
      assert(!accepts(server, { evictions }));
    }
    cluster.copy(a, c);
    assert(accepts(c));
  },
};
