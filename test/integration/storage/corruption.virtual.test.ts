import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { existsSync, readdirSync, readFileSync, rmSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import type { DiskStatus } from '../../../src/index.ts';
import { sampleRows } from '../../tools/long.ts';
import { eventually } from '../../tools/eventually.ts';
import { flipBit } from '../../tools/flip-bit.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

/**
 * Waits until the peer has recovered the readable data from its corrupt store, and returns the recovery
 * report.
 */
const waitForSalvage = (peer: TestPeer): Promise<DiskStatus['salvaged']> =>
  eventually('the store is salvaged', async () => (await peer.status()).disk?.salvaged);

const getWriterId = ({ version }: { version: string }): string => version.slice(0, version.indexOf('.'));

/**
 * Creates a stopped standalone peer with two log segments. The first segment contains the value "Lyon", and
 * the second contains "Nice".
 */
async function createStoppedPeer(): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  const alone = await cluster.start('alone', { port });
  await alone.set('Town', 'Lyon');
  await alone.set('Country', 'France');
  await alone.kill('SIGTERM');
  await alone.start();
  await alone.set('Resort', 'Nice');
  await alone.kill('SIGTERM');
  return alone;
}

describe('corrupt files of a standalone peer', () => {
  test('corruption in the newest segment: restores the readable writes, and reports the unreadable data', async () => {
    const alone = await createStoppedPeer();
    flipBit(alone.dataDir, 'Nice');
    await alone.start();
    expect(await waitForSalvage(alone)).toEqual({ restored: 2, unreadable: 1 });
    expect(await alone.value('entries')).toMatchObject([
      { key: 'Country', value: 'France' },
      { key: 'Town', value: 'Lyon' },
    ]);
    await eventually('the salvage is logged', () => alone.log.includes('"event":"store-salvaged"'));
    expect(alone.log).toContain('"event":"store-damaged"');
    expect((await alone.cli('status')).stdout).toContain(
      'the store was corrupt: 2 unreplicated writes were restored, 1 section could not be read\n',
    );
    await alone.set('Resort', 'Cannes');
    await alone.kill('SIGTERM');
    expect((await alone.cli('verify', '--store')).code).toBe(0);
    await alone.start();
    expect(await alone.value('keys')).toEqual(['Country', 'Resort', 'Town']);
    expect((await alone.status()).disk?.salvaged).toBeUndefined();
  });

  test('corruption in an older segment: detects it on read, and keeps running with the other values', async () => {
    const alone = await createStoppedPeer();
    flipBit(alone.dataDir, 'Lyon');
    await alone.start();
    expect((await alone.call('get', 'Town')).error).toMatchObject({ code: 'DISK_FAILED' });
    expect(await waitForSalvage(alone)).toEqual({ restored: 2, unreadable: 1 });
    expect(await alone.value('keys')).toEqual(['Country', 'Resort']);
    await alone.set('Town', 'Lyon');
    expect(await alone.get('Town')).toBe('Lyon');
  });

  test('keeps the damaged files, because a failed read need not be permanent', async () => {
    const alone = await createStoppedPeer();
    flipBit(alone.dataDir, 'Nice');
    const readSegments = (folder: string): Buffer[] =>
      readdirSync(folder)
        .filter((name) => name.endsWith('.log'))
        .map((name) => readFileSync(join(folder, name)));
    const damaged = readSegments(alone.dataDir);
    await alone.start();
    await waitForSalvage(alone);
    await alone.kill('SIGTERM');
    expect(readSegments(join(alone.dataDir, 'damaged'))).toEqual(damaged);
    expect((await alone.cli('reset', '--accept-data-loss')).code).toBe(0);
    expect(existsSync(alone.dataDir)).toBe(false);
  });

  const losses: [string, (path: string) => void][] = [
    ['is missing', rmSync],
    ['is truncated', (path: string) => truncateSync(path, 40)],
  ];
  test.each(sampleRows(losses, 1))(
    'restores the other segments when an older one %s',
    async (_name, corrupt) => {
      const alone = await createStoppedPeer();
      const [first = ''] = readdirSync(alone.dataDir)
        .filter((name) => name.endsWith('.log'))
        .sort();
      corrupt(join(alone.dataDir, first));
      await alone.start();
      expect(await waitForSalvage(alone)).toMatchObject({ restored: 1 });
      expect(await alone.value('keys')).toEqual(['Resort']);
      expect(await alone.set('Town', 'Lyon')).toHaveProperty('version');
    },
  );
});

describe('corrupt files on one of two peers', () => {
  test('the corrupt peer recovers from its neighbour, and sends the neighbour its unreplicated writes', async () => {
    const [p1 = 0, p2 = 0] = await findFreePorts(2);
    const one = await cluster.start('one', { port: p1 });
    const two = await cluster.start('two', { port: p2, peers: [p1] });
    const before = await two.set('Town', 'Lyon');
    await two.set('Country', 'France');
    await cluster.converged();
    await one.value('delete', 'Country');
    await cluster.converged();
    await one.kill('SIGTERM');
    const alone = await two.set('Resort', 'Nice');
    expect(getWriterId(alone)).toBe(getWriterId(before));
    await two.kill('SIGTERM');
    flipBit(two.dataDir, 'Lyon');
    await one.start();
    await one.set('Bridge', 'Avignon');
    await two.start();
    expect(await waitForSalvage(two)).toEqual({ restored: 1, unreadable: 1 });
    await cluster.converged();
    for (const peer of [one, two]) {
      expect(await peer.value('entries')).toMatchObject([
        { key: 'Bridge', value: 'Avignon' },
        { key: 'Resort', value: 'Nice', version: alone.version },
        { key: 'Town', value: 'Lyon', version: before.version },
      ]);
    }
    expect(getWriterId(await two.set('next', 1))).not.toBe(getWriterId(before));
  });
});
