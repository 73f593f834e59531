// Opens the shared peer whose config is the first argument, and runs the commands of its parent.
import { randomUUID } from 'node:crypto';
import { openShared } from 'rumeur';

const db = await openShared(JSON.parse(process.argv[2]));
const hits = db.bucket('hits');
let isStopping = false;
let counting;

/** Only this process writes its counter, so a lost or repeated increment shows in the next result. */
async function count() {
  for (let expected = 1; !isStopping; expected++) {
    const { value } = await hits.incr(String(process.pid), 1, { idempotencyKey: randomUUID() });
    if (value !== expected) throw new Error(`the counter is ${value}, expected ${expected}`);
    process.send(value);
  }
}

process.on('message', () => {
  counting = count();
});
process.once('disconnect', () => {
  if (!isStopping) process.exit(1);
});
// The process must exit by itself after `close`.
process.once('SIGINT', async () => {
  isStopping = true;
  await counting;
  await db.close();
  process.disconnect();
});
process.send('ready');
