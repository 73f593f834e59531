import { expect, test } from '@jest/globals';
import { FairShare } from '../../../src/model/base/fair-share.ts';
import { ConnectionFlow, type ServerLoad } from '../../../src/server/socketio/connection-flow.ts';
import { DEFAULT_EVENT_LIMITS, overloaded } from '../../../src/server/socketio/limits.ts';
import type { Outbox, Outboxes } from '../../../src/server/socketio/outbox.ts';
import { findOperation } from '../../../src/services/dispatcher.ts';

/** @param size the unread bytes of the peer's only client */
function createFlow(size: number, isLibrary = true): ConnectionFlow {
  const sizes = { valueBytes: 10, clientBufferBytes: 100, unreadBytes: 1000 };
  const load: ServerLoad = {
    limits: { ...DEFAULT_EVENT_LIMITS, ...sizes, valueDepth: 1, clients: 1 },
    outboxes: { size } as unknown as Outboxes,
    heldBytes: new FairShare(1000),
    waiting: new Set(),
    requests: 0,
    blockingRequests: 0,
    bytes: 0,
    stopping: false,
  };
  const client = { isLibrary, callerId: 'caller', quota: undefined, run: () => undefined };
  return new ConnectionFlow(load, { size } as unknown as Outbox, client);
}

test('near the limit on unread bytes, only the reads of a library client lose their reply', () => {
  const get = findOperation('get');
  expect(() => createFlow(600).admitReply(get)).toThrow('unread responses');
  expect(() => createFlow(400).admitReply(get)).not.toThrow();
  expect(() => createFlow(600, false).admitReply(get)).not.toThrow();
  expect(() => createFlow(600).admitReply(findOperation('set'))).not.toThrow();
});

test('unread replies do not stop the renewal of a lock', () => {
  expect(() => createFlow(200).admit('renewLock')).not.toThrow();
  expect(() => createFlow(200).admit('locks')).toThrow('unread responses');
});

test('a refused call is repeated only during a burst, and only if that is safe', () => {
  const error = overloaded('full', 'wait');
  expect(createFlow(200).isBurstRefusal(error, 'set')).toBe(true);
  expect(createFlow(0).isBurstRefusal(error, 'set')).toBe(false);
  expect(createFlow(200, false).isBurstRefusal(error, 'set')).toBe(false);
  expect(createFlow(200).isBurstRefusal(error, 'delete')).toBe(false);
  expect(createFlow(200).isBurstRefusal(error, 'publish')).toBe(false);
});

test('requests that wait for a lock leave room for the renewal of another', () => {
  const flow = createFlow(0);
  const lock = findOperation('lock');
  for (let i = 0; i < DEFAULT_EVENT_LIMITS.requestsPerClient; i++) flow.onStart(lock);
  expect(() => flow.admit('lock')).toThrow('pending requests');
  expect(() => flow.admit('renewLock')).not.toThrow();
});
