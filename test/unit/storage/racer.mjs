/*
 * A process of its own that locks a directory, for what only a process can show. Runs the built code.
 *
 * node racer.mjs hold <directory>          takes the lock and says `held`, or the error; a line on stdin lets it go,
 *                                               the end of stdin ends the process without
 * node racer.mjs leave <directory>         takes the lock and has nothing else to do
 * node racer.mjs race <directory> <diary> <ms>   takes the lock again and again, several at a time, and writes down
 *                                               each of its turns, until it kills itself after so many milliseconds
 * node racer.mjs race-signs …              the same with the signs in the directory alone
 */
import { appendFileSync } from 'node:fs';
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers';
import { setImmediate } from 'node:timers/promises';
import { lockDirectory } from '../../../dist/src/storage/lock/directory-lock.js';
import { createLockSocket } from '../../../dist/src/storage/lock/lock-socket.js';

const [, , mode, directory, diary, ms] = process.argv;
const say = (document) => process.stdout.write(`${JSON.stringify(document)}\n`);

if (mode === 'hold' || mode === 'leave') {
  try {
    const lock = await lockDirectory(directory);
    say({ at: 'held' });
    if (mode === 'hold') {
      process.stdin.once('data', async () => {
        await lock.release();
        say({ at: 'released' });
      });
    }
  } catch ({ code, message }) {
    say({ at: 'refused', code, message });
  }
} else {
  setTimeout(() => process.kill(process.pid, 'SIGKILL'), Number(ms));
  for (let n = 0; n < 3; n++) void race();
}

async function race() {
  for (;;) {
    const release = await take().catch((error) => {
      if (error.code !== 'IN_USE') appendFileSync(diary, `${error.stack}\n`);
    });
    if (release === undefined) continue;
    const turn = randomUUID();
    for (let n = 0; n < 10; n++) {
      appendFileSync(diary, `${turn}\n`);
      await setImmediate();
    }
    await release();
  }
}

async function take() {
  if (mode === 'race-signs') return await createLockSocket(directory, directory, directory);
  const lock = await lockDirectory(directory);
  return () => lock.release();
}
