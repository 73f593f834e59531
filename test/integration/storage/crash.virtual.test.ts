import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { cpSync, linkSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { sampleRows } from '../../tools/long.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

jest.setTimeout(60_000);

describe('crashes and lost, restored and copied stores', () => {
  let cluster: Cluster;
  beforeEach(() => {
    cluster = new Cluster();
  });
  afterEach(() => cluster.stop());

  test('a wiped peer recovers all data, and its new writes replicate under a new writer id', async () => {
    const [p1 = 0, p2 = 0] = await findFreePorts(2);
    const one = await cluster.start('one', { port: p1, peers: [p2] });
    const two = await cluster.start('two', { port: p2, peers: [p1] });
    const { version: first } = await two.set('before', 1);
    await eventually('peer one has the write', async () => (await one.get('before')) === 1);
    await two.kill('SIGKILL');
    rmSync(two.dataDir, { recursive: true });
    await two.start();
    await eventually('the data is recovered', async () => (await two.get('before')) === 1);
    const { version: second } = await two.set('after', 2);
    await eventually('the new write is replicated', async () => (await one.get('after')) === 2);
    expect(getWriterId(second)).not.toBe(getWriterId(first));
    await cluster.converged();
  });

  const copies: [string, NodeJS.Signals, 'over the files' | 'in place of the files'][] = [
    ['after a crash', 'SIGKILL', 'in place of the files'],
    ['after a clean shutdown', 'SIGTERM', 'over the files'],
  ];
  test.each(sampleRows(copies, 1))(
    '%s (%s), restoring an older backup %s does not reuse a version number',
    async (_name, signal, where) => {
      const [p1 = 0, p2 = 0] = await findFreePorts(2);
      const one = await cluster.start('one', { port: p1, peers: [p2] });
      const two = await cluster.start('two', { port: p2, peers: [p1], ifCopied: 'restored' });
      await two.set('kept', 'old');
      await two.kill(signal);
      const backup = join(cluster.folder, 'backup');
      execFileSync('cp', ['-rp', two.dataDir, backup]);

      await two.start();
      const { version: lost } = await two.set('since', 'the copy');
      await eventually('peer one has the write', async () => (await one.get('since')) === 'the copy');
      await two.kill(signal);
      if (where === 'in place of the files') rmSync(two.dataDir, { recursive: true });
      execFileSync('cp', ['-rpT', backup, two.dataDir]);

      await two.start();
      const { version: next } = await two.set('next', 'write');
      // A new writer id is needed only when the backup replaces the whole directory. If the backup is instead
      // copied over the existing files, nothing is lost: the newer log files remain, and the older ones are
      // identical to the backup.
      if (where === 'in place of the files') expect(getWriterId(next)).not.toBe(getWriterId(lost));
      expect(next).not.toBe(lost);
      await eventually('the lost write is recovered', async () => (await two.get('since')) === 'the copy');
      await eventually('the next write is replicated', async () => (await one.get('next')) === 'write');
      await cluster.converged();
      expect(divergences(cluster)).toBe(0);
    },
  );

  test("no write is lost when a peer's disk is silently rolled back and the peer then accepts writes alone", async () => {
    const [p1 = 0, p2 = 0] = await findFreePorts(2);
    const one = await cluster.start('one', { port: p1, peers: [p2] });
    const two = await cluster.start('two', { port: p2, peers: [p1] });
    await two.set('kept', 'old');
    await two.kill('SIGTERM');
    const snapshot = join(cluster.folder, 'snapshot');
    // Hard links keep the inode of the inode marker. The segments stay in place.
    mkdirSync(snapshot);
    for (const name of readdirSync(two.dataDir)) {
      if (name.startsWith('inode-')) linkSync(join(two.dataDir, name), join(snapshot, name));
      else cpSync(join(two.dataDir, name), join(snapshot, name), { recursive: true });
    }
    await two.start();
    for (const n of [1, 2]) await two.set(`since ${n}`, n);
    await eventually(
      'peer one has the writes',
      async () => (await one.get('since 1')) === 1 && (await one.get('since 2')) === 2,
    );
    await two.kill('SIGTERM');
    await one.kill('SIGTERM');
    rollBack(two.dataDir, snapshot);

    await two.start();
    const { version: lost } = await two.set('alone 1', 1);
    for (const n of [2, 3]) await two.set(`alone ${n}`, n);
    await one.start();
    await cluster.converged();
    const names = ['since 1', 'since 2', 'alone 1', 'alone 2', 'alone 3'];
    for (const peer of [one, two]) {
      const values = await Promise.all(names.map((name) => peer.get(name)));
      expect(values).toEqual([1, 2, 1, 2, 3]);
    }
    const { version: next } = await two.set('next', 1);
    expect(getWriterId(next)).not.toBe(getWriterId(lost));
  });

  test('a running peer whose data directory is removed logs the loss and fetches the data again', async () => {
    const one = await cluster.start('one', { port: 0 });
    const two = await cluster.start('two', { port: 0, peers: [one.url] });
    await one.set('k', 'kept');
    await eventually('both peers have the write', async () => (await two.get('k')) === 'kept');
    rmSync(two.dataDir, { recursive: true });
    await eventually('the loss is logged', () =>
      Promise.resolve(two.log.includes('"event":"store-missing"')),
    );
    await eventually('the data is recovered', async () => (await two.get('k')) === 'kept');
    await eventually('the peer is writable', async () => (await two.set('next', 1)).version !== '');
    expect((await cli(['--url', two.url, 'doctor'])).stdout).toContain('DATA_DIR_DELETED');
    await two.kill('SIGKILL');
    await two.start();
    expect(await two.get('next')).toBe(1);
  });

  test("a peer started from a copy of another peer's data directory gets its own id", async () => {
    const one = await cluster.start('one', { port: 0 });
    await one.set('k', 'original');
    await one.kill('SIGTERM');
    const copy = cluster.configure('copy', { port: 0, peers: [], ifCopied: 'restored' });
    cpSync(one.dataDir, copy.dataDir, { recursive: true, preserveTimestamps: true });
    await one.start();
    await copy.start();
    expect(copy.id).not.toBe(one.id);
    const [atOriginal, atCopy] = await Promise.all([one.set('from', 'one'), copy.set('from', 'copy')]);
    expect(getWriterId(atOriginal.version)).not.toBe(getWriterId(atCopy.version));
    await copy.value('addPeer', one.url);
    await cluster.converged();
    expect(await one.get('from')).toBe(await copy.get('from'));
    expect(divergences(cluster)).toBe(0);
  });

  test('a lone peer and its copy need no answer, and lose no write when they meet', async () => {
    const one = await cluster.start('one', { port: 0 });
    await one.set('k', 'original');
    await one.kill('SIGTERM');
    const copy = cluster.configure('copy', { port: 0, peers: [] });
    cpSync(one.dataDir, copy.dataDir, { recursive: true, preserveTimestamps: true });
    await Promise.all([one.start(), copy.start()]);
    await Promise.all([one.set('one', 1), copy.set('copy', 2)]);
    // The peer that gives up the shared id fails its pending calls with `IN_USE`.
    await eventually('the address is added', async () => (await copy.call('addPeer', one.url)).ok);
    await eventually('the original has both writes', async () => (await one.get('copy')) === 2);
    await eventually('the copy has both writes', async () => (await copy.get('one')) === 1);
    expect(divergences(cluster)).toBe(0);
  });

  test('when two peers run from the same disk image, one gets a new id and no acknowledged write is lost', async () => {
    const hub = await cluster.start('hub', { port: 0 });
    const one = await cluster.start('one', { port: 0, peers: [hub.url] });
    await one.set('k', 'original');
    await one.kill('SIGTERM');
    const clone = cluster.configure('clone', { port: 0, peers: [hub.url] });
    // Use hard links, because files in a cloned disk have the same inode numbers as the originals.
    execFileSync('cp', ['-al', one.dataDir, clone.dataDir]);
    await Promise.all([one.start(), clone.start()]);
    expect(clone.id).toBe(one.id);
    const isLogged = () => [one, clone].some(({ log }) => log.includes('"event":"peer-copied"'));
    const acknowledged: string[] = [];
    const writeOn = async (peer: TestPeer, round: number): Promise<void> => {
      const key = `${peer.name} ${round}`;
      const ack = await peer.call('set', key, round);
      if (ack.ok) acknowledged.push(key);
      else expect(ack.error).toMatchObject({ code: 'IN_USE', retryable: true });
    };
    let round = 0;
    await eventually('the copy is detected, and both peers accept writes', async () => {
      const before = acknowledged.length;
      round++;
      await Promise.all([writeOn(one, round), writeOn(clone, round)]);
      return isLogged() && acknowledged.length === before + 2;
    });
    await cluster.converged();
    const neighbours = await hub.getPeers();
    const ids = new Set(neighbours.map(({ id }) => id));
    expect(ids.size).toBe(2);
    for (const peer of [hub, one, clone]) {
      for (const key of acknowledged) {
        const writtenRound = Number(key.split(' ')[1]);
        expect(await peer.get(key)).toBe(writtenRound);
      }
    }
  });
});

/**
 * Simulates a rollback of the whole file system, which would also restore inode numbers and file times.
 * Existing log files have not changed since the snapshot, so it is enough to delete the new files and move
 * back any missing ones.
 */
function rollBack(dataDir: string, snapshot: string): void {
  const former = new Set(readdirSync(snapshot));
  const present = new Set(readdirSync(dataDir));
  for (const name of present) {
    if (!former.has(name)) rmSync(join(dataDir, name), { recursive: true });
  }
  for (const name of former) {
    if (!present.has(name)) renameSync(join(snapshot, name), join(dataDir, name));
  }
}

const getWriterId = (version: string): string => version.slice(0, version.indexOf('.'));

const divergences = (cluster: Cluster): number =>
  cluster.peers.filter(({ log }) => log.includes('"event":"divergence"')).length;
