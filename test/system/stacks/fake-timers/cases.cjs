// The tests that an application would write. Each runner supplies its own `test`, `timers` and build of Rumeur.
const assert = require('node:assert/strict');
const { mkdtempSync } = require('node:fs');

const CONFIG = { port: 0, storage: 'memory', log: { level: 'silent' } };
const HOUR_MS = 3_600_000;
const OPTIONS = { ttlMs: HOUR_MS };

exports.defineCases = ({ test, timers, Peer, connect, RateLimiter }) => {
  async function checkExpiry(db) {
    await db.set('code', 1, OPTIONS);
    timers.advance(HOUR_MS - 1);
    assert.equal(await db.get('code'), 1);
    timers.advance(1);
    assert.equal(await db.get('code'), undefined);
    await db.set('code', 2, OPTIONS);
    assert.equal(await db.get('code'), 2);
  }

  const cases = {
    'a TTL expires': checkExpiry,

    async 'a TTL expires in a leader bucket, and locks and transactions work'(peer) {
      await peer.createBucket('exact', { policy: 'leader' });
      const exact = { bucket: 'exact' };
      const bucket = peer.bucket('exact');
      await checkExpiry(bucket);
      assert.equal(await peer.locks.request('job', exact, () => 'done'), 'done');
      const add = () =>
        peer.transaction(async (tx) => {
          const code = await tx.get('code', exact);
          return tx.set('code', code + 1, exact);
        });
      await Promise.all([add(), add()]);
      assert.equal(await bucket.get('code'), 4);
    },

    async 'a TTL expires on disk'(_peer, keep) {
      const durablePeer = await Peer.open({ port: 0, log: CONFIG.log, dataDir: mkdtempSync('data-') });
      await checkExpiry(keep(durablePeer));
    },

    async 'a rate limit resets'(peer) {
      await peer.createBucket('limits', { policy: 'counter' });
      const limiter = new RateLimiter(peer.bucket('limits'), { limit: 1, windowMs: HOUR_MS });
      await limiter.consume('ada');
      assert.equal((await limiter.consume('ada')).allowed, false);
      timers.advance(HOUR_MS);
      assert.equal((await limiter.consume('ada')).allowed, true);
    },

    async 'a cached value is loaded again'(peer) {
      await peer.getOrSet('price', () => 1, OPTIONS);
      assert.equal(await peer.get('price'), 1);
      timers.advance(HOUR_MS);
      assert.equal(await peer.getOrSet('price', () => 2, OPTIONS), 2);
    },

    async 'an invalidation removes only earlier values'(peer) {
      const tagged = { tags: ['shop'] };
      await peer.set('old', 1, tagged);
      await peer.invalidate({ tag: 'shop' });
      await peer.set('new', 1, tagged);
      assert.deepEqual(await peer.keys().toArray(), ['new']);
      await peer.getOrSet('old', () => 2, tagged);
      assert.equal(await peer.get('old'), 2);
      await peer.getOrSet('stale', () => peer.invalidate({ tag: 'shop' }), tagged);
      assert.equal(await peer.get('stale'), undefined);
    },

    async 'a change feed reports an expiry'(peer) {
      await peer.set('code', 1, OPTIONS);
      for await (const change of peer.changes({ since: 'start' })) {
        if (change.deleted) break;
        if (change.upToDate) timers.advance(HOUR_MS);
      }
    },

    async 'scans and clear finish'(peer) {
      await Promise.all(Array.from({ length: 1500 }, (_, index) => peer.set(`key${index}`, index)));
      assert.equal((await peer.keys().toArray()).length, 1500);
      await peer.clear({ all: true });
      await peer.getOrSet('key1', () => 'loaded');
      assert.equal(await peer.get('key1'), 'loaded');
    },
  };

  const networkCases = {
    async 'a remote client works'(peer, keep) {
      await checkExpiry(keep(await connect(peer.url)));
    },

    async 'two peers replicate'(peer, keep) {
      const other = keep(await Peer.open({ ...CONFIG, peers: [peer.url] }));
      await other.whenReady();
      await checkExpiry(peer);
      await peer.set('last', 1);
      for await (const change of other.changes({ since: 'start' })) {
        if (change.key === 'last') break;
      }
    },
  };

  for (const order of ['before', 'after']) {
    for (const [name, run] of Object.entries({ ...cases, ...networkCases })) {
      test(`with timers faked ${order} Peer.open, ${name}`, async () => {
        const opened = [];
        const keep = (db) => {
          opened.unshift(db);
          return db;
        };
        timers.restore();
        if (order === 'before') timers.fake({ usesNetwork: name in networkCases });
        const peer = keep(await Peer.open(CONFIG));
        if (order === 'after') timers.fake({ usesNetwork: name in networkCases });
        try {
          await run(peer, keep);
        } finally {
          for (const db of opened) await db.close();
          timers.restore();
        }
      });
    }
  }
};
