import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import {
  type ConnectorDefinition,
  getConnector,
  runConnector,
  verifyConnector,
} from '../../../../src/connectors/index.ts';
import type { Peer } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { describeSink, WRONG_SECRET } from './sink.suite.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
afterAll(() => peers.close());

let secure: Peer;
let port: number;
let count = 0;
const openSecure = (): Promise<Peer> => peers.open('target', { port, limits: { valueBytes: 500_000 } });

beforeAll(async () => {
  [port = 0] = await findFreePorts(1);
  secure = await openSecure();
});

describeSink('rumeur', {
  storesCheckpoint: false,
  canScan: true,
  async createTarget() {
    const bucket = `copy${count}`;
    count++;
    await secure.createBucket(bucket);
    const grants = [`read,write ${bucket}:*`, 'read @cluster:*'];
    const created = await secure.createToken(bucket, { grants });
    const tokenFile = peers.write(bucket, created.token);
    const { fingerprint } = await secure.status();
    const to = { type: 'rumeur', endpoints: [`127.0.0.1:${port}`], bucket, tokenFile, fingerprint };
    return {
      to,
      toWithWrongSecret: { ...to, tokenFile: peers.write('wrong', WRONG_SECRET) },
      maxKeyBytes: 1024 - 'suite-a/'.length,
      rejectedValue: 'x'.repeat(600_000),
      async read() {
        const entries = await secure.entries({ bucket }).toArray();
        const state = new Map<string, unknown>();
        for (const { key, value, tags = [] } of entries) {
          // The tag is `via:<hop>:<connector>:<bucket>:<holder>`.
          const sourceBucket = tags[0]?.split(':')[3] ?? '';
          const sourceKey = key.replace(`${sourceBucket}/`, '');
          state.set(`${sourceBucket}:${sourceKey}`, value);
        }
        return state;
      },
    };
  },
  async interrupt(during) {
    await secure.close();
    try {
      await during();
    } finally {
      secure = await openSecure();
    }
  },
});

describe('clusters that are linked by connectors', () => {
  const running: { controller: AbortController; ended: Promise<void> }[] = [];
  afterEach(async () => {
    const runners = running.splice(0);
    for (const { controller } of runners) controller.abort();
    await Promise.all(runners.map(({ ended }) => ended));
  });

  /** All clusters have the same name and the same bucket. */
  function openCluster(): Promise<Peer> {
    count++;
    return peers.open(`peer${count}`, { security: { mode: 'off' } });
  }

  function openInMemory(): Promise<Peer> {
    count++;
    return peers.open(`peer${count}`, { security: { mode: 'off' }, storage: 'memory' });
  }

  /** All connectors have the same name too. */
  function link(source: Peer, target: Peer, extra: Partial<ConnectorDefinition> = {}): ConnectorDefinition {
    const definition: ConnectorDefinition = {
      from: { bucket: 'default' },
      to: { type: 'rumeur', endpoints: [target.url], bucket: 'default' },
      ...extra,
    };
    const controller = new AbortController();
    const ended = runConnector(source, 'up', definition, { signal: controller.signal });
    running.push({ controller, ended });
    return definition;
  }
  const waitForValue = (peer: Peer, key: string, value: unknown, bucket = 'default'): Promise<unknown> =>
    eventually(`${key} is ${String(value)}`, async () => (await peer.get(key, { bucket })) === value);
  const waitForError = async (peer: Peer, code: string): Promise<unknown> =>
    eventually(code, async () => {
      const { lastError } = await getConnector(peer, 'up');
      return lastError?.code === code ? lastError.message : undefined;
    });

  test('form a cascade with a transform at each step, and a loop stops before it writes', async () => {
    const shop = await openCluster();
    const region = await openCluster();
    const head = await openCluster();
    const transform: ConnectorDefinition['transform'] = ({ value }) => ({ value: Number(value) * 10 });
    link(shop, region, { transform });
    link(region, head, { transform });
    await shop.set('gone', 1);
    const { version } = await shop.set('total', 2, { ttlMs: 3_600_000 });
    await waitForValue(head, 'total', 200);
    const copy = await head.entry('total');
    const original = await shop.entry('total');
    expect(copy?.expiresAt).toBe(original?.expiresAt);
    await shop.delete('gone');
    await waitForValue(head, 'gone', undefined);

    link(head, shop);
    expect(await waitForError(head, 'TARGET_INVALID')).toBe(
      'the key "total" would return to a bucket that it came from: default -(up)-> default -(up)-> default -(up)-> default',
    );
    expect(await shop.entry('total')).toMatchObject({ value: 2, version });
  }, 60_000);

  test('may exchange different prefixes, and delete only the keys that they have copied', async () => {
    const shop = await openCluster();
    const head = await openCluster();
    await head.setMany([
      ['price/tea', 3],
      ['order/manual', 1],
      ['order/filtered', 1],
    ]);
    await shop.setMany([
      ['order/filtered', 0],
      ['order/paid', 7],
    ]);
    const definition = link(shop, head, {
      from: { bucket: 'default', prefix: 'order/' },
      transform: (record) => (record.value === 0 ? undefined : record),
    });
    link(head, shop, { from: { bucket: 'default', prefix: 'price/' } });
    await waitForValue(shop, 'price/tea', 3);
    await waitForValue(head, 'order/paid', 7);
    const report = await verifyConnector(shop, 'up', definition, { repair: true });
    expect(report.differences).toEqual([]);
    expect(await head.getMany(['order/manual', 'order/filtered'])).toEqual([1, 1]);
  }, 60_000);

  test('write a pattern into a sharded bucket of their own cluster, until the pattern matches that', async () => {
    const peer = await openCluster();
    await peer.createBucket('orders-lyon');
    await peer.createBucket('all', { shards: 4, replicas: 1 });
    await peer.setMany(
      Array.from('abcdefgh', (key) => [key, key] as const),
      { bucket: 'orders-lyon' },
    );
    link(peer, peer, { from: { bucket: '*l*' }, to: { type: 'rumeur', bucket: 'all', keyPrefix: 'eu/' } });
    await waitForValue(peer, 'eu/orders-lyon/h', 'h', 'all');
    expect(await waitForError(peer, 'TARGET_INVALID')).toMatch(/orders-lyon -\(up\)-> all -\(up\)-> all$/);
    expect(await peer.keys({ bucket: 'all' }).toArray()).toHaveLength(8);
  }, 60_000);

  test('continue past a single key that loops', async () => {
    const shop = await openCluster();
    const head = await openCluster();
    const headStatus = await head.status();
    await shop.set('a', 1, { tags: [`via:0:up:default:${headStatus.id}`] });
    link(shop, head);
    await waitForError(shop, 'TARGET_INVALID');
    await shop.set('b', 2);
    await waitForValue(head, 'b', 2);
    expect(await head.has('a')).toBe(false);
  }, 60_000);

  test('name the option that makes them trust a certificate', async () => {
    const shop = await openCluster();
    link(shop, secure, {
      to: { type: 'rumeur', endpoints: [`https://127.0.0.1:${port}`], bucket: 'default' },
    });
    await waitForError(shop, 'TARGET_INVALID');
    const status = await getConnector(shop, 'up');
    expect(status.lastError?.hint).toContain('to.fingerprint');
  }, 60_000);

  test('refuse to wait for the disks of an in-memory target', async () => {
    const shop = await openCluster();
    link(shop, await openInMemory());
    expect(await waitForError(shop, 'TARGET_INVALID')).toContain('on disk');
    const status = await getConnector(shop, 'up');
    expect(status.lastError?.hint).toContain('to.acks');
  }, 60_000);

  test('write to an in-memory target without acks', async () => {
    const shop = await openCluster();
    const cache = await openInMemory();
    link(shop, cache, { to: { type: 'rumeur', endpoints: [cache.url], bucket: 'default', acks: 0 } });
    await shop.set('key', 1);
    await waitForValue(cache, 'key', 1);
    await shop.delete('key');
    await waitForValue(cache, 'key', undefined);
    const status = await getConnector(shop, 'up');
    expect(status.lastError).toBeNull();
  }, 60_000);

  test('refuse a target bucket without tags', async () => {
    const peer = await openCluster();
    await peer.createBucket('first', { policy: 'fww' });
    await peer.set('key', 1);
    link(peer, peer, { to: { type: 'rumeur', bucket: 'first' } });
    expect(await waitForError(peer, 'TARGET_INVALID')).toContain('UNSUPPORTED_BY_POLICY');
  }, 60_000);
});
