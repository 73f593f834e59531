/**
 * The small commands that need no package besides the client. They are bundled into one chunk, which loads
 * faster than a chunk for each, and keeps the number of files in the package low.
 */
export { command as addPeer } from '../commands/add-peer.js';
export { command as backup } from '../commands/backup.js';
export { command as clear } from '../commands/clear.js';
export { command as decommission } from '../commands/decommission.js';
export { command as decr } from '../commands/decr.js';
export { command as delete } from '../commands/delete.js';
export { command as explain } from '../commands/explain.js';
export { command as forceUnlock } from '../commands/force-unlock.js';
export { command as get } from '../commands/get.js';
export { command as incr } from '../commands/incr.js';
export { command as invalidate } from '../commands/invalidate.js';
export { command as join } from '../commands/join.js';
export { command as keys } from '../commands/keys.js';
export { command as publish } from '../commands/publish.js';
export { command as removePeer } from '../commands/remove-peer.js';
export { command as sadd } from '../commands/sadd.js';
export { command as set } from '../commands/set.js';
export { command as smembers } from '../commands/smembers.js';
export { command as srem } from '../commands/srem.js';
export { command as subscribe } from '../commands/subscribe.js';
export { command as touch } from '../commands/touch.js';
export { command as txn } from '../commands/txn.js';
export { command as wait } from '../commands/wait.js';
export { command as watch } from '../commands/watch.js';
