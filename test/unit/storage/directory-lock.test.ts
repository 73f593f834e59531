import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { join } from 'node:path';
import process from 'node:process';
import { describe, expect, test } from '@jest/globals';
import { lockDirectory } from '../../../src/storage/lock/directory-lock.js';
import { fewOf } from '../../tools/long.js';
import { folder, hold, inUseBy, start } from './lock-holders.js';

const onLinux = process.platform === 'linux' ? test : test.skip;

describe('one holder', () => {
  test('is named to whom it keeps out, and lets the next one in when it ends in order', async () => {
    const child = await hold();
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy(`process ${child.process.pid}`));
    expect(await child.release()).toEqual({ at: 'released' });
    const lock = await lockDirectory(folder());
    expect(lock.isReadOnly).toBe(false);
    await lock.release();
  });

  test('lets the next one in when it is killed', async () => {
    for (let n = 0; n < 3; n++) await (await hold()).kill();
    await (await lockDirectory(folder())).release();
  });

  test('keeps out its own process too', async () => {
    const lock = await lockDirectory(folder());
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy(`process ${process.pid}`));
    await lock.release();
    await lock.release();
    await (await lockDirectory(folder())).release();
  });

  test('does not live on for the lock', async () => {
    const child = start(['leave', folder()]);
    expect(await child.next()).toEqual({ at: 'held' });
    await child.ended;
    expect(child.process.exitCode).toBe(0);
  });

  onLinux('leaves nothing behind, nor does who was kept out or killed before it', async () => {
    await (await hold()).kill();
    await mkdir(join(folder(), 'in-use.killed-while-trying'));
    await writeFile(join(folder(), 'in-use.killed-while-trying', 'socket'), '');
    const lock = await lockDirectory(folder());
    await expect(lockDirectory(folder())).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await readdir(folder())).toEqual(['in-use']);
    await lock.release();
    expect(await readdir(folder())).toEqual([]);
  });
});

describe('a holder that has no time', () => {
  onLinux('is alive when it is stopped, also with more waiting than its queue holds', async () => {
    const child = await hold();
    child.process.kill('SIGSTOP');
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy('another process'));
    const crowd = await connectOften(800);
    expect(crowd.some(({ errored }) => errored !== null)).toBe(true);
    await expect(lockDirectory(folder())).rejects.toMatchObject(inUseBy('another process'));
    for (const socket of crowd) socket.destroy();
    child.process.kill('SIGCONT');
    expect(await child.release()).toEqual({ at: 'released' });
  });

  onLinux('is not harmed by a crowd that connects and stays', async () => {
    const child = await hold();
    const crowd = await connectOften(800);
    await expect(lockDirectory(folder())).rejects.toMatchObject({ code: 'IN_USE' });
    expect(await child.release()).toEqual({ at: 'released' });
    for (const socket of crowd) socket.destroy();
  });

  async function connectOften(times: number): Promise<Socket[]> {
    const [id = ''] = await readdir(join(folder(), 'in-use'));
    const path = join(folder(), 'in-use', id);
    const meet = (): Promise<Socket> =>
      new Promise((resolve) => {
        const socket = connect({ path, allowHalfOpen: true });
        socket.once('connect', () => resolve(socket));
        socket.on('error', () => resolve(socket));
      });
    return await Promise.all(Array.from({ length: times }, meet));
  }
});

describe('a race of processes that are killed at any time', () => {
  test.each(fewOf(['race', 'race-signs'], 1))('has one holder at a time: %s', async (mode) => {
    const diary = `${folder()}/diary`;
    const directory = `${folder()}/data`;
    await mkdir(directory);
    await writeFile(diary, '');
    const readTurns = async (): Promise<string[]> =>
      (await readFile(diary, 'utf8'))
        .trimEnd()
        .split('\n')
        .filter((entry, at, entries) => entry !== entries[at - 1]);
    // On a busy machine many processes die before they get the lock, so continue until enough have had it.
    const line = async (): Promise<void> => {
      for (let n = 0; n < 4 || (await readTurns()).length <= 5; n++)
        await start([mode, directory, diary, `${50 * (n + 1) + Math.random() * 250}`]).ended;
    };
    await Promise.all(Array.from({ length: 4 }, line));
    const turns = await readTurns();
    expect(turns.filter((turn) => !/^[\da-f-]{36}$/.test(turn))).toEqual([]);
    // Had two held the lock at once, one would have come back after the other.
    expect(new Set(turns).size).toBe(turns.length);
    expect(turns.length).toBeGreaterThan(5);
    await (await lockDirectory(directory)).release();
  });
});

describe('directories', () => {
  test('may have a path longer than the address of a socket', async () => {
    const directory = join(folder(), 'd'.repeat(150), 'e'.repeat(150));
    await mkdir(directory, { recursive: true });
    const child = await hold(directory);
    await expect(lockDirectory(directory)).rejects.toMatchObject(
      inUseBy(`process ${child.process.pid}`, directory),
    );
    await child.kill();
    await (await lockDirectory(directory)).release();
  });

  test('must be there', async () => {
    await expect(lockDirectory(join(folder(), 'none'))).rejects.toMatchObject({ code: 'ENOENT' });
  });
});
