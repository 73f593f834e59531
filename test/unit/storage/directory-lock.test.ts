import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import process from 'node:process';
import { describe, expect, test } from '@jest/globals';
import { lockDirectory } from '../../../src/storage/lock/directory-lock.ts';
import { sampleRows } from '../../tools/long.ts';
import { folder, hold, inUseBy, start } from './lock-holders.ts';
import { createRandom } from '../../tools/seeds.ts';

const testOnLinux = process.platform === 'linux' ? test : test.skip;

async function lockAndRelease(directory: string): Promise<void> {
  const lock = await lockDirectory(directory);
  await lock.release();
}

async function holdAndKill(): Promise<void> {
  const child = await hold();
  await child.kill();
}

describe('the directory lock', () => {
  test('names its holder in the error, and can be acquired after a release', async () => {
    const child = await hold();
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy(`process ${child.process.pid}`));
    expect(await child.release()).toEqual({ at: 'released' });
    const lock = await lockDirectory(folder());
    expect(lock.isReadOnly).toBe(false);
    await lock.release();
  });

  test('can be acquired after its holder is killed', async () => {
    for (let n = 0; n < 3; n++) await holdAndKill();
    await lockAndRelease(folder());
  });

  test('cannot be acquired twice by one process', async () => {
    const lock = await lockDirectory(folder());
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy(`process ${process.pid}`));
    await lock.release();
    await lock.release();
    await lockAndRelease(folder());
  });

  test('does not keep its process alive', async () => {
    const child = start(['leave', folder()]);
    expect(await child.next()).toEqual({ at: 'held' });
    await child.ended;
    expect(child.process.exitCode).toBe(0);
  });

  testOnLinux('leaves no files behind, including those of rejected and killed processes', async () => {
    await holdAndKill();
    await mkdir(join(folder(), 'in-use.killed-while-trying'));
    await writeFile(join(folder(), 'in-use.killed-while-trying', 'socket'), '');
    const lock = await lockDirectory(folder());
    await expect(lockDirectory(folder())).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await readdir(folder())).toEqual(['in-use']);
    await lock.release();
    expect(await readdir(folder())).toEqual([]);
  });
});

describe('an unresponsive holder', () => {
  testOnLinux('keeps the lock while it is suspended, even with a full backlog', async () => {
    const child = await hold();
    child.process.kill('SIGSTOP');
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy('another process'));
    const clients = await connectMany(800);
    expect(clients.some(({ errored }) => errored !== null)).toBe(true);
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy('another process'));
    for (const socket of clients) socket.destroy();
    child.process.kill('SIGCONT');
    expect(await child.release()).toEqual({ at: 'released' });
  });

  testOnLinux('keeps the lock when many clients connect and stay connected', async () => {
    const child = await hold();
    const clients = await connectMany(800);
    await expect(lockDirectory(folder())).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await child.release()).toEqual({ at: 'released' });
    for (const socket of clients) socket.destroy();
  });

  async function connectMany(times: number): Promise<Socket[]> {
    const [id = ''] = await readdir(join(folder(), 'in-use'));
    const path = join(folder(), 'in-use', id);
    const connectOnce = (): Promise<Socket> =>
      new Promise((resolve) => {
        const socket = connect({ path, allowHalfOpen: true });
        socket.once('connect', () => resolve(socket));
        socket.on('error', () => resolve(socket));
      });
    return await Promise.all(Array.from({ length: times }, connectOnce));
  }
});

describe('competing processes that are killed at random times', () => {
  test.each(sampleRows(['race', 'race-sockets'], 1))(
    'never hold the lock at the same time: %s',
    async (mode) => {
      const journal = `${folder()}/journal`;
      const directory = `${folder()}/data`;
      await mkdir(directory);
      await writeFile(journal, '');
      const readTurns = async (): Promise<string[]> => {
        const text = await readFile(journal, 'utf8');
        const entries = text.trimEnd().split('\n');
        // A holder writes its id several times in a row.
        return entries.filter((entry, at) => entry !== entries[at - 1]);
      };
      const random = createRandom();
      // On a busy machine, many processes are killed before they get the lock. Keep starting processes until
      // the lock has been acquired often enough.
      const runRacers = async (): Promise<void> => {
        for (let started = 1; ; started++) {
          const lifetimeMs = 50 * started + random.float() * 250;
          await start([mode, directory, journal, `${lifetimeMs}`]).ended;
          if (started < 4) continue;
          const turnsSoFar = await readTurns();
          if (turnsSoFar.length > 5) return;
        }
      };
      await Promise.all(Array.from({ length: 4 }, runRacers));
      const turns = await readTurns();
      const uuid = /^[\da-f-]{36}$/;
      expect(turns.filter((turn) => !uuid.test(turn))).toEqual([]);
      // If two processes had held the lock at once, their journal entries would interleave, and an id would
      // appear twice in this list.
      expect(new Set(turns).size).toBe(turns.length);
      expect(turns.length).toBeGreaterThan(5);
      await lockAndRelease(directory);
    },
  );
});

describe('the locked directory', () => {
  test('may have a path that is longer than a socket address', async () => {
    const directory = join(folder(), 'd'.repeat(150), 'e'.repeat(150));
    await mkdir(directory, { recursive: true });
    const child = await hold(directory);
    await expect(lockDirectory(directory)).rejects.toMatchObject(
      inUseBy(`process ${child.process.pid}`, directory),
    );
    await child.kill();
    await lockAndRelease(directory);
  });

  test('must exist', async () => {
    await expect(lockDirectory(join(folder(), 'none'))).rejects.toMatchObject({ code: 'ENOENT' });
  });
});
