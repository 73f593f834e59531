import { afterEach, expect, test } from '@jest/globals';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { waitForHolders } from '../../tools/wait-for-holders.ts';

const timeoutMs = 120_000;

const peers = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => peers.close());

const repeatAtOnce = <T>(length: number, call: () => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, call));

/** Returns a bucket of a peer that forwards its calls. */
async function openForwardedBucket(policy: 'lww' | 'leader') {
  // A burst blocks this process, which must not cause an election.
  const config = { labels: { site: 'a' }, leader: { electionTimeoutMs: 5_000 } };
  const holder = await peers.open('holder', config);
  await peers.open('holder2', { ...config, peers: [holder.url] });
  const other = await peers.open('other', { peers: [holder.url] });
  await other.whenReady();
  await other.createBucket('pages', { policy, on: ['site=a'] });
  await waitForHolders(other, 'pages', ['holder', 'holder2']);
  return other.bucket<string>('pages');
}

test(
  'a holder refuses the replies that exceed its memory limit, and then recovers',
  async () => {
    const pages = await openForwardedBucket('leader');
    await pages.set('page', 'x'.repeat(1_000_000));
    const read = (): Promise<string> =>
      pages.get('page', { consistency: 'linearizable' }).then(
        () => 'OK',
        (error: unknown) => (error as { code: string }).code,
      );
    expect(new Set(await repeatAtOnce(400, read))).toEqual(new Set(['OK', 'OVERLOADED']));
    expect(new Set(await repeatAtOnce(60, read))).toEqual(new Set(['OK']));
  },
  timeoutMs,
);

test.each([
  ['lww', {}],
  ['leader', { consistency: 'linearizable' }],
] as const)(
  'a burst of large reads waits at the holder of a bucket with the policy %s',
  async (policy, options) => {
    const pages = await openForwardedBucket(policy);
    await pages.set('page', 'x'.repeat(200_000));
    const lengths = await repeatAtOnce(600, async () => (await pages.get('page', options))?.length);
    expect(new Set(lengths)).toEqual(new Set([200_000]));
  },
  timeoutMs,
);
