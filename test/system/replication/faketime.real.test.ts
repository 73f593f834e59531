import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { eventually } from '../../tools/eventually.ts';
import { Cluster } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { findFaketimeLibrary } from '../../tools/faketime.ts';
import { sampleRows } from '../../tools/long.ts';

/** Uses Debian's faketime to start processes with a wrong wall clock. */
describe('a process whose clock is one hour off', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  afterEach(() => cluster.stop());

  test.each(sampleRows(['-1h', '+1h'], 1))(
    '%s: rejects writes, loses nothing, and recovers when the clock is corrected',
    async (offset) => {
      const [p1 = 0, p2 = 0, p3 = 0] = await findFreePorts(3);
      const one = cluster.configure('one', { port: p1, peers: [p2, p3] });
      const two = cluster.configure('two', { port: p2, peers: [p1, p3] });
      const wrong = cluster.configure('wrong', { port: p3, peers: [p1, p2] });

      // Without neighbours the peer cannot detect the skew, so it accepts writes.
      wrong.env = { LD_PRELOAD: findFaketimeLibrary(), FAKETIME: offset };
      await wrong.start();
      await wrong.set('alone', 'written at a wrong time');
      await wrong.set('both', 'from the wrong clock');

      await Promise.all([one.start(), two.start()]);
      await wrong.connected(2);
      expect(await wrong.call('set', 'k', 1)).toMatchObject({ ok: false, error: { code: 'CLOCK_DRIFT' } });
      await one.set('both', 'from the right clock');
      await one.set('meanwhile', 'here');
      await eventually(
        'peer two has both writes',
        async () =>
          (await two.get('meanwhile')) === 'here' && (await two.get('both')) === 'from the right clock',
      );

      await wrong.kill('SIGTERM');
      wrong.env = {};
      await wrong.start();
      await eventually(
        'the peer receives writes again',
        async () => (await wrong.get('meanwhile')) === 'here',
      );
      await wrong.set('k', 2);
      await eventually('its write is replicated', async () => (await two.get('k')) === 2);
      expect(await wrong.get('alone')).toBe('written at a wrong time');
      if (offset === '-1h') {
        await cluster.converged();
        expect(await two.get('alone')).toBe('written at a wrong time');
        expect(await wrong.get('both')).toBe('from the right clock');
      } else {
        // The other peers receive writes whose timestamps are in the future. They postpone those writes by an
        // hour, and report the delay in their status.
        await eventually('peer two reports deferred writes', async () => {
          const deferredUntil = (await two.status()).deferredUntil?.['default'] ?? 0;
          return deferredUntil > Date.now() + 3_000_000;
        });
        expect(await two.get('both')).toBe('from the right clock');
      }
    },
  );
});
