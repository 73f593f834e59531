import { afterEach, describe, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const HOUR = 3_600_000;

/** Peers with real sockets and disks, each with a clock that the test can skew. */
describe('clock skew', () => {
  const embedded = new PeerFixture({ log: { level: 'fatal' } });
  afterEach(() => embedded.close());

  function open(name: string, others: readonly Peer[], clock: () => number = Date.now): Promise<Peer> {
    const peers = others.map((peer) => peer.url);
    return embedded.open(name, { peers, gossip: { antiEntropyMs: [50, 200], pingMs: 100 } }, { clock });
  }

  const waitForLinks = (peer: Peer, count: number): Promise<boolean> =>
    eventually('connected', async () => {
      const neighbours = await peer.getPeers();
      return neighbours.filter(({ state }) => state === 'connected').length === count;
    });

  const waitForValue = (peer: Peer, key: string, value: unknown): Promise<boolean> =>
    eventually(`${peer.name} has ${key} = ${String(value)}`, async () => (await peer.get(key)) === value);

  const converged = (): Promise<boolean> =>
    eventually('all peers have converged', async () => {
      const statuses = await Promise.all(embedded.peers.map((peer) => peer.status()));
      const hashes = statuses.map(({ buckets }) => buckets['default']?.hash);
      return new Set(hashes).size === 1;
    });

  test.each([
    ['ahead', HOUR],
    ['behind', -HOUR],
  ])(
    'a peer one hour %s rejects writes with CLOCK_DRIFT, and catches up after its clock is corrected',
    async (_name, initialSkewMs) => {
      let skewMs = initialSkewMs;
      const one = await open('one', []);
      const two = await open('two', [one]);
      const wrong = await open('wrong', [one, two], () => Date.now() + skewMs);
      await Promise.all([waitForLinks(one, 2), waitForLinks(two, 2), waitForLinks(wrong, 2)]);

      await expect(wrong.set('mine', 1)).rejects.toMatchObject({ code: 'CLOCK_DRIFT' });
      expect((await wrong.status()).buckets['default']?.writeError).toMatchObject({ code: 'CLOCK_DRIFT' });
      expect((await fetch(`${wrong.url}/readyz?writes`)).status).toBe(503);
      await one.set('theirs', 'from one');
      await waitForValue(two, 'theirs', 'from one');

      skewMs = 0;
      await eventually('writes are accepted again', () =>
        wrong.set('mine', 2).then(
          () => true,
          () => false,
        ),
      );
      expect((await wrong.status()).buckets['default']?.writeError).toBeUndefined();
      await waitForValue(one, 'mine', 2);
      await waitForValue(wrong, 'theirs', 'from one');
      await converged();
    },
  );

  test('writes from an isolated peer whose clock is one hour ahead are not lost, and can be overwritten later', async () => {
    let skewMs = HOUR;
    let elapsedMs = 0;
    const wrong = await open('wrong', [], () => Date.now() + skewMs + elapsedMs);
    await wrong.set('both', 'from the future');
    await wrong.set('only there', 'kept');

    const right = await open('right', [wrong], () => Date.now() + elapsedMs);
    await waitForLinks(right, 1);
    // The peer with the correct clock postpones the writes whose timestamps are in the future. Until it
    // applies them, it returns its own value for the key.
    await right.set('both', 'from now');
    await eventually(
      'the writes are deferred',
      async () => (await right.status()).deferredUntil !== undefined,
    );
    expect(await right.get('both')).toBe('from now');
    expect(await right.get('only there')).toBeUndefined();
    expect(await wrong.get('both')).toBe('from the future');

    // Once its clock is corrected, the peer can immediately write new keys, and the other peer accepts their
    // timestamps. Only keys that already have a future timestamp cannot be overwritten yet.
    skewMs = 0;
    const { version } = await wrong.set('new', 'sound');
    await waitForValue(right, 'new', 'sound');
    await expect(wrong.set('both', 'again')).rejects.toMatchObject({ code: 'CLOCK_DRIFT' });
    expect(version).toBeDefined();

    // Advance both clocks by an hour. The postponed writes are now applied, and can be overwritten as usual.
    elapsedMs = HOUR + 1000;
    await eventually(
      'the deferred writes have arrived',
      async () => (await right.get('only there')) === 'kept',
      {
        withinMs: 25_000,
      },
    );
    await converged();
    await right.set('both', 'the end');
    await waitForValue(wrong, 'both', 'the end');
    await converged();
  });

  test('one neighbour with a wrong clock does not block writes', async () => {
    const one = await open('one', []);
    const two = await open('two', [one], () => Date.now() + HOUR);
    await waitForLinks(one, 1);
    await expect(one.set('k', 1)).resolves.toBeDefined();
    await two.close();
  });
});
