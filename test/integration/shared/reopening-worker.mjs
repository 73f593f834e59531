// Opens a shared peer for each config that its parent sends, and closes it at the next message.
import { once } from 'node:events';
import { openShared } from 'rumeur';

process.once('disconnect', () => process.exit());
process.send('ready');
for (;;) {
  const [config] = await once(process, 'message');
  const db = await openShared(config);
  process.send('open');
  await once(process, 'message');
  await db.close();
  // Node.js emits `beforeExit` only if no socket and no timer keeps the process alive.
  process.channel.unref();
  await once(process, 'beforeExit');
  process.channel.ref();
  process.send('idle');
}
