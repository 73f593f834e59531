// Watches a key and waits for a lock. It then blocks until the file `unblock` exists, and writes at once.
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { openShared } from 'rumeur';

const config = JSON.parse(process.argv[2]);
const db = await openShared(config, { canOwn: false });
const change = db.watch({ prefix: 'city' }).next();
const hasLock = db.locks.request('job', () => true);
// The owner handles the calls of a connection in order, so the two above have started after this one.
await db.set('online', true, { ephemeral: true });
process.once('disconnect', () => process.exit(1));
process.send('ready');

await once(process, 'message');
process.send('blocked');
const cell = new Int32Array(new SharedArrayBuffer(4));
while (!existsSync(join(config.dataDir, 'unblock'))) Atomics.wait(cell, 0, 0, 10);
// This process has not read the owner's notice yet, so the increment goes to the former owner.
const { value: hits } = await db.bucket('hits').incr('page');
process.send({ hits, watched: (await change).value.value, hasLock: await hasLock });
