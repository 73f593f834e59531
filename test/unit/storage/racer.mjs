/*
 * A child process for the directory lock tests. It runs the built code. Its modes are:
 *
 * - `hold <directory>` takes the lock and prints `held` or the error. A line on stdin releases the lock. The
 *   end of stdin exits without releasing it.
 * - `leave <directory>` takes the lock and then exits, because nothing keeps the process alive.
 * - `race <directory> <journal> <ms>` takes the lock repeatedly from several loops, and records each holder
 *   in the journal. It kills itself after `ms` milliseconds.
 * - `race-sockets ...` is like `race`, but uses only the lock socket in the directory.
 */
import { appendFileSync } from 'node:fs';
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers';
import { setImmediate } from 'node:timers/promises';
import { lockDirectory } from '../../../src/storage/lock/directory-lock.ts';
import { createLockSocket } from '../../../src/storage/lock/lock-socket.ts';

const [, , mode, directory, journal, ms] = process.argv;
const print = (document) => process.stdout.write(`${JSON.stringify(document)}\n`);

if (mode === 'hold' || mode === 'leave') {
  try {
    const lock = await lockDirectory(directory);
    print({ at: 'held' });
    if (mode === 'hold') {
      process.stdin.once('data', async () => {
        await lock.release();
        print({ at: 'released' });
      });
    }
  } catch ({ code, message }) {
    print({ at: 'refused', code, message });
  }
} else {
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), Number(ms));
  for (let n = 0; n < 3; n++) void race();
}

async function race() {
  for (;;) {
    const release = await take().catch((error) => {
      if (error.code !== 'IN_USE') appendFileSync(journal, `${error.stack}\n`);
    });
    if (release === undefined) continue;
    const turn = randomUUID();
    for (let n = 0; n < 10; n++) {
      appendFileSync(journal, `${turn}\n`);
      await setImmediate();
    }
    await release();
  }
}

async function take() {
  if (mode === 'race-sockets') return await createLockSocket(directory, directory, directory);
  const lock = await lockDirectory(directory);
  return () => lock.release();
}
