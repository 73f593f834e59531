import { execFileSync } from 'node:child_process';
import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { SmallDisk } from '../../tools/small-disk.ts';
import { type Ack, call, nextEvent } from '../../tools/socket-client.ts';
import { longTest } from '../../tools/long.ts';
import { requireProgram } from '../../tools/programs.ts';

const VALUE = 'x'.repeat(20_000);

let cluster: Cluster;
let mounted: SmallDisk | undefined;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(async () => {
  await cluster.stop();
  mounted?.unmount();
  mounted = undefined;
});

const describeWithDisk = SmallDisk.canMount() ? describe : describe.skip;

function mountDisk(): SmallDisk {
  mounted = SmallDisk.mount(8);
  return mounted;
}

/** Writes new keys until a write fails. */
async function writeUntilRejected(
  socket: Socket,
  prefix: string,
): Promise<{ written: string[]; refusal: Ack }> {
  const written: string[] = [];
  for (;;) {
    const key = `${prefix}${written.length}`;
    const ack = await call(socket, 'set', key, VALUE);
    if (!ack.ok) return { written, refusal: ack };
    written.push(key);
  }
}

const listKeys = async (peer: TestPeer): Promise<string[]> => ((await peer.value('keys')) as string[]).sort();

/**
 * Fills the disk of a standalone peer, frees it again, and checks which keys survive.
 * @param space callbacks that reduce (`less`) and restore (`more`) the free disk space
 */
async function expectRecovery(peer: TestPeer, space: { less(): void; more(): void }): Promise<void> {
  await peer.start();
  const socket = await peer.socket();
  await call(socket, 'watch', {});
  const ended = nextEvent(socket, 'failed');
  space.less();
  const { written, refusal } = await writeUntilRejected(socket, 'a');
  expect(refusal.error).toMatchObject({ code: 'DISK_FULL', retryable: true });
  expect(written.length).toBeGreaterThan(0);
  expect(await ended).toMatchObject({
    event: 'watch',
    error: { code: 'DISK_FULL', hint: expect.stringContaining('start a new watch') },
  });
  space.more();
  const again = await eventually('the peer accepts writes again', async () => {
    const ack = await call(socket, 'set', 'again', 1);
    return ack.ok;
  });
  expect(again).toBe(true);
  expect(socket.connected).toBe(true);
  await eventually('the recovery is logged', () => peer.log.includes('"event":"disk-resumed"'));
  expect(peer.log).toContain('"event":"disk-full"');
  // The rejected write is gone, because there is no other peer that could have received it. All acknowledged
  // writes survive, even after a crash.
  expect(await listKeys(peer)).toEqual([...written, 'again'].sort());
  await peer.kill('SIGKILL');
  await peer.start();
  expect(await listKeys(peer)).toEqual([...written, 'again'].sort());
}

describeWithDisk('a full disk', () => {
  test('once space is freed, the peer resumes without a restart and has exactly the acknowledged writes', async () => {
    const disk = mountDisk();
    const peer = cluster.configure('one', { port: 0, dataDir: `${disk.path}/data` });
    await expectRecovery(peer, { less: () => disk.fill(400_000), more: () => disk.release() });
  });

  test('compact refuses to fill the disk, and the peer keeps writing', async () => {
    const disk = mountDisk();
    const peer = await cluster.start('one', { port: 0, dataDir: `${disk.path}/data` });
    await peer.value(
      'setMany',
      Array.from({ length: 40 }, (_, i) => [`k${i}`, VALUE]),
    );
    disk.fill(500_000);
    const socket = await peer.socket();
    expect((await call(socket, 'compact')).error).toMatchObject({ code: 'DISK_FULL' });
    expect(await call(socket, 'set', 'later', 1)).toMatchObject({ ok: true });
    disk.release();
    expect(await call(socket, 'compact')).toMatchObject({ ok: true });
    expect(await listKeys(peer)).toHaveLength(41);
  });

  test('the peer stays readable and reports why writes fail, even after a restart', async () => {
    const disk = mountDisk();
    const peer = cluster.configure('one', { port: 0, dataDir: `${disk.path}/data` });
    await peer.start();
    disk.fill(400_000);
    const { written } = await writeUntilRejected(await peer.socket(), 'a');
    disk.fill(0);
    const expectDiskFull = async (): Promise<void> => {
      await eventually('the peer is readable', async () => {
        const socket = await peer.socket();
        const ack = await call(socket, 'get', 'a0');
        return ack.ok;
      });
      expect(await listKeys(peer)).toEqual(written.sort());
      const { readOnly, disk: state, inSync } = await peer.status();
      expect(readOnly).toBe(true);
      expect(inSync).toBe(false);
      expect(state).toMatchObject({
        state: 'full',
        code: 'DISK_FULL',
        message: expect.stringContaining('no disk space left'),
        since: expect.any(Number),
      });
      expect(state?.fileBytes).toBeGreaterThan(written.length * VALUE.length);
      const refused = performance.now();
      expect((await peer.call('set', 'b', 1)).error).toMatchObject({ code: 'DISK_FULL' });
      expect((await peer.call('addPeer', 'localhost:1')).error).toMatchObject({ code: 'DISK_FULL' });
      expect(performance.now() - refused).toBeLessThan(1000);
    };
    await expectDiskFull();
    await peer.kill('SIGKILL');
    disk.fill(0);
    await peer.start();
    await expectDiskFull();
    disk.release();
    await eventually('the peer accepts writes again', async () => (await peer.call('set', 'b', 1)).ok);
    const { readOnly, disk: state } = await peer.status();
    expect(readOnly).toBe(false);
    expect(state?.state).toBe('ok');
    expect(await peer.kill('SIGTERM')).toBe(0);
  });
});

// This test needs no permission to mount.
test('once a limit on the file size is lifted, the peer resumes as after a full disk', async () => {
  const peer = cluster.configure('one', { port: 0 });
  peer.launcher = ['bash', '-c', 'ulimit -S -f 1000; exec "$@"', 'peer'];
  const more = (): void => {
    execFileSync(requireProgram('prlimit'), ['--pid', String(peer.pid), '--fsize=unlimited']);
  };
  await expectRecovery(peer, { less: () => undefined, more });
});

describeWithDisk('a disk that the OS has remounted read-only', () => {
  longTest('the peer stays readable, and accepts writes as soon as the disk is writable again', async () => {
    const disk = mountDisk();
    const peer = cluster.configure('one', { port: 0, dataDir: `${disk.path}/data` });
    await peer.start();
    const { id } = peer;
    await peer.set('city', 'Lyon');
    await peer.kill('SIGKILL');
    disk.remount('ro');
    await peer.start();
    expect(await peer.get('city')).toBe('Lyon');
    expect((await peer.call('set', 'city', 'Nice')).error).toMatchObject({ code: 'DISK_FAILED' });
    const { readOnly, disk: state } = await peer.status();
    expect(readOnly).toBe(true);
    expect(state).toMatchObject({
      state: 'failed',
      message: expect.stringMatching(/the file system of .* is read-only/),
    });
    disk.remount('rw');
    await eventually(
      'the peer accepts writes again',
      async () => (await peer.call('set', 'city', 'Nice')).ok,
    );
    expect(peer.id).toBe(id);
    expect((await peer.status()).disk?.state).toBe('ok');
  });
});

describeWithDisk('a full disk in a cluster', () => {
  test('the peer closes its links, and later catches up on the writes that it missed', async () => {
    const disk = mountDisk();
    const two = await cluster.start('two', { port: 0 });
    const one = await cluster.start('one', { port: 0, dataDir: `${disk.path}/data`, peers: [two.url] });
    await one.connected(1);
    disk.fill(400_000);
    const { written } = await writeUntilRejected(await one.socket(), 'a');
    await eventually('the link is closed', async () => {
      const peers = await two.getPeers();
      return peers.every(({ state }) => state !== 'connected');
    });
    await two.set('meanwhile', 1);
    disk.release();
    await eventually('the peer has caught up', async () => (await one.get('meanwhile')) === 1);
    await cluster.converged();
    // Allow extra keys. The rejected write may already have reached the other peer, in which case it survives
    // without ever being acknowledged.
    expect(await listKeys(one)).toEqual(expect.arrayContaining([...written, 'meanwhile']));
    expect(one.log).not.toContain('disk-failed');
  });
});
