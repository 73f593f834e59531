import { randomUUID } from 'node:crypto';
import * as z from 'zod';
import { MAX_LOCK_NAME_BYTES } from '../../model/consensus/leader-command-types.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import { PEER } from '../../contract/shared-arguments.ts';
import { MAX_TTL_MS } from '../../contract/limits.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import {
  type Argument,
  boundedString,
  defineOption,
  flagOption,
  integerOption,
  VALIDITY_OPTION,
} from '../../contract/parameter-builders.ts';
import { LOCK_TTL_MS } from '../../contract/lock-retry.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import { parseLockIdentifier } from './bucket-locks.ts';
import { afterRelease, withConfirmedWrites } from './lock-releases.ts';
import { recoverQuorum, setVoters } from './voters.ts';
import { getWaitMs } from '../call-waits.ts';

const LOCK_NAME: Argument<string> = {
  name: 'name',
  description: `the name of a lock: at most ${MAX_LOCK_NAME_BYTES} bytes of UTF-8`,
  example: 'backup',
  schema: () => boundedString(MAX_LOCK_NAME_BYTES),
  parse: (input) => parseLockIdentifier(input, 'name'),
};

/** The list of voters. It is validated in `setVoters`, not here. */
const VOTERS: Argument = {
  name: '[peers]',
  description: 'the url, name or id of each voter',
  example: ['node1', 'node2', 'node4'],
  schema: () => z.array(PEER.schema()).min(1).max(MAX_VOTERS),
  parse: (input) => input,
};

const HOLDER_OPTIONS = {
  ...pickOptions('bucket'),
  id: defineOption(
    'identifies the lock holder; pass the same id to renew, release or retry. By default `lock` generates an id',
    () => boundedString(MAX_LOCK_NAME_BYTES),
    { example: 'job-7' },
  ),
};

const ON_LOCK = { resource: 'lock', policies: ['leader'] } as const;
const ON_BUCKET = { resource: 'consensusBucket', policies: ['leader'] } as const;

export const CONSENSUS_OPERATIONS: readonly Operation[] = [
  afterRelease(
    defineOperation({
      name: 'lock',
      summary:
        'acquires a lock (for 10 s unless renewed) and returns its fencing token; waits only if `timeoutMs` is set',
      args: [LOCK_NAME],
      options: {
        ...HOLDER_OPTIONS,
        mode: defineOption('`exclusive` (default), or `shared` with other holders of this mode', () =>
          z.enum(['exclusive', 'shared']),
        ),
        ttlMs: VALIDITY_OPTION,
        ...pickOptions('timeoutMs'),
        waitedMs: integerOption(
          'the milliseconds that the client has waited in earlier requests. The longest wait gets the lock next, and the leader cannot verify it',
          0,
          MAX_TTL_MS,
        ),
      },
      output: ({ reply, lockGrant }) => reply(z.strictObject({ id: z.string(), ...lockGrant.shape })),
      access: 'write',
      ...ON_LOCK,
      http: { method: 'POST', path: '/locks/{name}' },
      uses: ['consensus'],
      handler: async (caller, [name], options) => {
        const { id = randomUUID(), mode = 'exclusive', ttlMs = LOCK_TTL_MS, timeoutMs = 0 } = options;
        const { callerId } = caller.auth;
        const request = {
          name,
          id: parseLockIdentifier(id, 'id'),
          mode,
          ttlMs,
          waitMs: timeoutMs,
          waitedMs: options.waitedMs ?? 0,
          ...(callerId !== undefined && { caller: callerId }),
        };
        const { locks } = caller.services.consensus.bucket(options.bucket);
        const disconnected = caller.disconnectSignal?.();
        const leaderWaitMs = caller.replyWithinMs && getWaitMs(caller, options);
        const grant = await locks.wait(request, disconnected, leaderWaitMs);
        // The client disconnected before it received the generated id, so it can neither use nor release the
        // lock. Release the lock on its behalf.
        if (disconnected?.aborted && options.id === undefined) await locks.unlock(name, id);
        return { value: { id, ...grant } };
      },
    }),
  ),
  defineOperation({
    name: 'renewLock',
    summary: 'restarts the TTL of a lock',
    args: [LOCK_NAME],
    options: HOLDER_OPTIONS,
    output: ({ reply, lockGrant }) => reply(lockGrant),
    access: 'write',
    ...ON_LOCK,
    // Lock renewals bypass the limit on pending requests. Otherwise a lock could expire while its holder has
    // too many pending requests.
    ignoresPendingLimit: true,
    http: { method: 'PUT', path: '/locks/{name}' },
    uses: ['consensus'],
    handler: async ({ services }, [name], { bucket, id }) => {
      const { locks } = services.consensus.bucket(bucket);
      const grant = await locks.renew(name, parseLockIdentifier(id, 'id'));
      return { value: grant };
    },
  }),
  withConfirmedWrites(
    defineOperation({
      name: 'unlock',
      summary:
        "releases a lock once the other peers can read the caller's writes, or cancels a pending request for it",
      args: [LOCK_NAME],
      options: HOLDER_OPTIONS,
      output: ({ reply }) => reply(z.strictObject({ released: z.boolean() })),
      access: 'write',
      ...ON_LOCK,
      ignoresPendingLimit: true,
      http: { method: 'DELETE', path: '/locks/{name}' },
      uses: ['consensus'],
      handler: async ({ services }, [name], { bucket, id }) => {
        const { locks } = services.consensus.bucket(bucket);
        const released = await locks.unlock(name, parseLockIdentifier(id, 'id'));
        return { value: { released } };
      },
    }),
  ),
  defineOperation({
    name: 'forceUnlock',
    summary: 'releases a lock for all of its holders, without their ids',
    args: [LOCK_NAME],
    options: pickOptions('bucket'),
    output: ({ reply, lockHolder }) => reply(z.strictObject({ holders: z.array(lockHolder) })),
    access: 'admin',
    ...ON_LOCK,
    http: { method: 'DELETE', path: '/lock-holders/{name}' },
    uses: ['consensus'],
    handler: async ({ services }, [name], { bucket }) => {
      const { locks } = services.consensus.bucket(bucket);
      const holders = await locks.forceUnlock(name);
      return { value: { holders } };
    },
  }),
  defineOperation({
    name: 'locks',
    summary: 'lists the holders and waiters of all locks',
    options: pickOptions('bucket'),
    output: ({ reply, lockHolder, lockWaiter }) =>
      reply(z.strictObject({ held: z.array(lockHolder), pending: z.array(lockWaiter) })),
    access: 'read',
    ...ON_BUCKET,
    http: { method: 'GET', path: '/locks' },
    uses: ['consensus'],
    handler: async ({ services }, _args, { bucket }) => ({
      value: await services.consensus.bucket(bucket).locks.query(),
    }),
  }),
  defineOperation({
    name: 'voters',
    summary: 'returns the leader and the voters of a bucket',
    options: pickOptions('bucket'),
    output: ({ reply, leadership }) => reply(leadership),
    access: 'read',
    ...ON_BUCKET,
    http: { method: 'GET', path: '/voters' },
    uses: ['consensus'],
    handler: ({ services }, _args, { bucket }) => ({
      value: services.consensus.bucket(bucket).state.leadership,
    }),
  }),
  defineOperation({
    name: 'setVoters',
    summary: 'replaces the voters of a bucket with these peers',
    args: [VOTERS],
    options: pickOptions('bucket'),
    output: ({ reply, leadership }) => reply(leadership),
    access: 'admin',
    ...ON_BUCKET,
    http: { method: 'PUT', path: '/voters' },
    uses: ['cluster', 'consensus'],
    handler: async (caller, [peers], options) => ({ value: await setVoters(caller, peers, options) }),
  }),
  defineOperation({
    name: 'recoverQuorum',
    summary: 'makes this peer the only voter of a bucket whose majority is permanently lost; may lose writes',
    options: {
      ...pickOptions('bucket'),
      acceptDataLoss: flagOption(
        'confirms that the missing voters will never return, and that writes may be lost',
        { destructive: true },
      ),
      dryRun: flagOption('makes the same checks and returns the same result, but changes nothing'),
    },
    output: ({ reply, quorumRecovery }) => reply(quorumRecovery),
    access: 'admin',
    ...ON_BUCKET,
    isLocal: true,
    http: { method: 'POST', path: '/voters/recover-quorum' },
    uses: ['cluster', 'consensus', 'placement'],
    handler: async ({ services }, _args, options) => ({ value: await recoverQuorum(services, options) }),
  }),
];
