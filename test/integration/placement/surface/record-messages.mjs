// Preload this module in a peer process. It appends every WebSocket message that the process receives to the
// file in RECORD_MESSAGES_TO, after TLS decryption and unmasking.
import { EventEmitter } from 'node:events';
import { appendFileSync } from 'node:fs';

const { emit } = EventEmitter.prototype;
EventEmitter.prototype.emit = function (event, ...args) {
  if (event === 'message' && args[0] instanceof Uint8Array) {
    appendFileSync(process.env.RECORD_MESSAGES_TO, args[0]);
  }
  return emit.call(this, event, ...args);
};
