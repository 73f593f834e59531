import { randomUUID } from 'node:crypto';
import type { Handler, Operation } from '../../contract/operation.js';
import { lockWord } from './bucket-locks.js';
import { LOCK_TTL_MS } from '../../client/locks/lock-client.js';
import { readAt } from './linearizable-read.js';
import { recoverQuorum, setVoters } from './voters.js';

/** A read that heeds the option `consistency`. */
export const reading =
  (run: Handler): Handler =>
  (caller, args, options) =>
    readAt(caller.service.kv, options, () => run(caller, args, options));

const lock: Handler = async (caller, [name], options) => {
  const {
    bucket,
    id = randomUUID(),
    mode = 'exclusive',
    ttlMs = LOCK_TTL_MS,
    timeoutMs = 0,
    waitedMs = 0,
  } = options;
  const { callerId } = caller.pass;
  const wish = {
    name: lockWord(name, 'name'),
    id: lockWord(id, 'id'),
    mode,
    ttlMs,
    waitMs: timeoutMs,
    waitedMs,
    ...(callerId !== undefined && { caller: callerId }),
  };
  const { locks } = caller.service.consensus.bucket(bucket);
  const disconnected = caller.disconnectSignal?.();
  const grant = await locks.wait(wish, disconnected);
  // The client never learned the generated id, so it can neither use the lock nor release it.
  if (disconnected?.aborted === true && options.id === undefined) await locks.unlock(wish.name, id);
  return { value: { id, ...grant } };
};

const renew: Handler = async ({ service }, [name], { bucket, id }) => ({
  value: await service.consensus.bucket(bucket).locks.renew(lockWord(name, 'name'), lockWord(id, 'id')),
});

const unlock: Handler = async ({ service }, [name], { bucket, id }) => ({
  value: {
    released: await service.consensus.bucket(bucket).locks.unlock(lockWord(name, 'name'), lockWord(id, 'id')),
  },
});

const forceUnlock: Handler = async ({ service }, [name], { bucket }) => ({
  value: { holders: await service.consensus.bucket(bucket).locks.forceUnlock(lockWord(name, 'name')) },
});

/** The rows of the table of operations that only a leader has. */
export const LEADER_OPERATIONS = [
  {
    name: 'lock',
    args: ['name'],
    options: ['bucket', 'id', 'mode', 'ttlMs', 'timeoutMs', 'waitedMs'],
    about:
      'takes a lock, for 10 s unless it is renewed, and returns its fencing token; it waits only with `timeoutMs`',
    access: 'write',
    touches: 'lock',
    policy: 'leader',
    http: { method: 'POST', path: '/locks/{name}' },
    run: lock,
  },
  {
    name: 'renewLock',
    args: ['name'],
    options: ['bucket', 'id'],
    about: 'lets the time of a lock begin anew',
    access: 'write',
    touches: 'lock',
    policy: 'leader',
    http: { method: 'PUT', path: '/locks/{name}' },
    run: renew,
  },
  {
    name: 'unlock',
    args: ['name'],
    options: ['bucket', 'id'],
    about: 'releases a lock, or ends the waiting for it',
    access: 'write',
    touches: 'lock',
    policy: 'leader',
    http: { method: 'DELETE', path: '/locks/{name}' },
    run: unlock,
  },
  {
    name: 'forceUnlock',
    args: ['name'],
    options: ['bucket'],
    about: 'releases a lock for all of its holders, without their ids',
    access: 'admin',
    touches: 'lock',
    policy: 'leader',
    http: { method: 'DELETE', path: '/lock-holders/{name}' },
    run: forceUnlock,
  },
  {
    name: 'locks',
    args: [],
    options: ['bucket'],
    about: 'lists who holds which lock, and who waits',
    access: 'read',
    touches: 'ledBucket',
    policy: 'leader',
    http: { method: 'GET', path: '/locks' },
    run: async ({ service }, _args, { bucket }) => ({
      value: await service.consensus.bucket(bucket).locks.query(),
    }),
  },
  {
    name: 'voters',
    args: [],
    options: ['bucket'],
    about: 'tells who leads a bucket, and who votes',
    access: 'read',
    touches: 'ledBucket',
    policy: 'leader',
    http: { method: 'GET', path: '/voters' },
    run: ({ service }, _args, { bucket }) => ({ value: service.consensus.bucket(bucket).leadership }),
  },
  {
    name: 'setVoters',
    args: ['[peers]'],
    options: ['bucket'],
    about: 'makes these peers the voters of a bucket',
    access: 'admin',
    touches: 'ledBucket',
    policy: 'leader',
    http: { method: 'PUT', path: '/voters' },
    run: async ({ service }, [peers], options) => ({ value: await setVoters(service, peers, options) }),
  },
  {
    name: 'recoverQuorum',
    args: [],
    options: ['bucket', 'acceptDataLoss'],
    about: 'makes this peer the only voter of a bucket whose majority is permanently lost; may lose writes',
    access: 'admin',
    touches: 'ledBucket',
    policy: 'leader',
    http: { method: 'POST', path: '/voters/recover-quorum' },
    run: async ({ service }, _args, options) => ({ value: await recoverQuorum(service, options) }),
  },
] as const satisfies readonly Operation[];
