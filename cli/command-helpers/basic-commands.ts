/**
 * The small commands that need no package besides the client. They are bundled into one chunk, which loads
 * faster than a chunk for each, and keeps the number of files in the package low.
 */
export { command as addPeer } from '../commands/add-peer.ts';
export { command as backup } from '../commands/backup.ts';
export { command as clear } from '../commands/clear.ts';
export { command as decommission } from '../commands/decommission.ts';
export { command as decr } from '../commands/decr.ts';
export { command as delete } from '../commands/delete.ts';
export { command as explain } from '../commands/explain.ts';
export { command as forceUnlock } from '../commands/force-unlock.ts';
export { command as get } from '../commands/get.ts';
export { command as incr } from '../commands/incr.ts';
export { command as invalidate } from '../commands/invalidate.ts';
export { command as join } from '../commands/join.ts';
export { command as keys } from '../commands/keys.ts';
export { command as publish } from '../commands/publish.ts';
export { command as removePeer } from '../commands/remove-peer.ts';
export { command as sadd } from '../commands/sadd.ts';
export { command as set } from '../commands/set.ts';
export { command as smembers } from '../commands/smembers.ts';
export { command as srem } from '../commands/srem.ts';
export { command as subscribe } from '../commands/subscribe.ts';
export { command as touch } from '../commands/touch.ts';
export { command as txn } from '../commands/txn.ts';
export { command as wait } from '../commands/wait.ts';
export { command as watch } from '../commands/watch.ts';
