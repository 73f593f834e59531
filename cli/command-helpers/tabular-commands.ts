/** The small commands that print tables or colours. They share one chunk, which loads those packages. */
export { command as bucket } from '../commands/bucket.js';
export { command as buckets } from '../commands/buckets.js';
export { command as clients } from '../commands/clients.js';
export { command as connector } from '../commands/connector.js';
export { command as console } from '../commands/console.js';
export { command as doctor } from '../commands/doctor.js';
export { command as du } from '../commands/du.js';
export { command as fault } from '../commands/fault.js';
export { command as fingerprint } from '../commands/fingerprint.js';
export { command as getPeers } from '../commands/get-peers.js';
export { command as locks } from '../commands/locks.js';
export { command as status } from '../commands/status.js';
export { command as token } from '../commands/token.js';
export { command as trace } from '../commands/trace.js';
export { command as verify } from '../commands/verify.js';
export { command as voters } from '../commands/voters.js';
export { command as whoami } from '../commands/whoami.js';
