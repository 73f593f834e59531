import * as z from 'zod';
import { flagOption, textOption } from '../../contract/parameter-builders.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { createRecreationError } from '../../model/ephemeral-keys.ts';
import { isDotText } from '../../model/vector/dot.ts';
import type { PutOp } from '../../model/write-op.ts';
import { type Caller, defineOperation, type Operation } from '../define-operation.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { callHolder, definePeerOperation } from '../placement/peer-operation.ts';
import { MAX_CLAIMS } from './remote-keys.ts';
import { formatRecreationToken, parseRecreationToken, type RecreationToken } from './recreation-token.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';

/** The options that `set` has for ephemeral keys. */
export const EPHEMERAL_OPTIONS = {
  ephemeral: flagOption(
    'the key disappears when this connection ends or its peer becomes unreachable. Requires an `lww` bucket, and is not available over HTTP',
  ),
  restores: textOption(
    'with `ephemeral`, after a reconnect: the `restoreToken` of the last reply. The write fails if the key has been changed since',
  ),
};

interface EphemeralWriteOptions {
  readonly ephemeral?: boolean | undefined;
  readonly restores?: string | undefined;
  readonly idempotencyKey?: string | undefined;
}

/**
 * Runs a write that has one of the `EPHEMERAL_OPTIONS`.
 * @throws RumeurError `ARGUMENT_INVALID`, `OVERLOADED`; for a recreation, `PRECONDITION_FAILED`, `CATCHING_UP`
 */
export function writeEphemeral(
  caller: Caller<'ephemeral' | 'status'>,
  bucket: string,
  op: PutOp,
  { ephemeral, restores, idempotencyKey }: EphemeralWriteOptions,
  write: (op: PutOp) => Promise<ReplyOf<'set'>>,
): Promise<ReplyOf<'set'>> {
  if (ephemeral !== true) throw invalidArgument('option "restores" requires option "ephemeral"');
  // A retry over a new connection would return the first result, although that key has been released.
  if (idempotencyKey !== undefined) {
    throw invalidArgument(
      'an ephemeral write cannot have an idempotency key',
      'omit "idempotencyKey", and repeat the write if its outcome is unknown',
    );
  }
  if (!caller.getOwner) {
    throw invalidArgument(
      'an ephemeral key needs a lasting connection',
      'write it with the library or over Socket.IO. Over HTTP, set a TTL and renew it with touch',
    );
  }
  const token = restores === undefined ? undefined : parseRecreationToken(restores);
  if (token) checkRecreation(caller, bucket, op.key, token);
  const target = { bucket: bucket as BucketName, key: op.key, recreates: token?.original };
  return caller.services.ephemeral.write(caller.getOwner(), target, async (fields) => {
    const reply = await write({ ...op, ...fields, lastWrite: token?.lastWrite });
    const written = reply.value;
    return {
      value: { ...written, restoreToken: formatRecreationToken(bucket, written, token?.original) },
    };
  });
}

/** Checks that this peer's copy can decide on a recreation. The bucket's policy then decides. */
function checkRecreation(
  { services }: Caller<'ephemeral' | 'status'>,
  bucket: string,
  key: string,
  token: RecreationToken,
): void {
  if (token.bucket !== bucket) throw createRecreationError(key, 'its bucket was deleted');
  if (services.ephemeral.hasReceived(bucket, token.lastWrite)) return;
  // The first sync may show that the key was deleted.
  const { sync } = services.status.readiness();
  if (sync !== undefined) throw createEarlyRecreationError(key, sync);
  // A recreation with a lower timestamp than the original write would lose to that write and its release.
  if (services.ephemeral.isClockBehind(token.original.stamp)) {
    throw createEarlyRecreationError(key, 'the clock of this peer is behind the timestamp of the key');
  }
}

const createEarlyRecreationError = (key: string, reason: string): RumeurError =>
  new RumeurError('CATCHING_UP', `cannot recreate the ephemeral key '${key}' yet: ${reason}`, {
    hint: 'retry in a second',
  });

/** A peer id, a dot, and the id of one run of that peer. */
const HOST_ID = /^[\w-]{21}\.[\w-]{10}$/;

/** The owner in a message from another peer. */
export const ownerSchema = z.tuple([z.string().regex(HOST_ID), z.int().nonnegative()]);

const claim = z.object({
  key: z.string(),
  owner: ownerSchema,
  version: z.string().refine(isDotText).optional(),
  release: z.boolean(),
});
const claims = z.array(claim).max(MAX_CLAIMS);

export const CHECK_CLAIMS = definePeerOperation({
  name: 'settleKeys',
  args: [
    {
      name: 'claims',
      description: 'the keys to check or release',
      example: [],
      schema: () => claims,
      parse: (claimed: unknown) => claims.parse(claimed),
    },
  ],
  options: pickOptions('bucket'),
  access: 'write',
  uses: ['ephemeral'],
  handler: async ({ services }, [claimed], options) => ({
    value: await services.ephemeral.checkClaims(getBucket(options), claimed),
  }),
});

/** Lets the ephemeral service reach the holders of buckets. @param caller a caller without limits */
export function connectRemoteKeys(caller: Caller<'ephemeral'>): void {
  const { ephemeral } = caller.services;
  ephemeral.remoteKeys.checkClaims = async (bucket, claimed) => {
    const reply = await callHolder(CHECK_CLAIMS, caller, [claimed], { bucket });
    return reply.value;
  };
}

export const EPHEMERAL_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'lostKeys',
    summary:
      'lists the ephemeral keys of this connection that were replaced or deleted since the last call, as `bucket/key`',
    output: ({ reply }) => reply(z.array(z.string())),
    access: 'read',
    resource: 'own',
    handler: (caller) => ({ value: caller.getOwner?.().takeLost() ?? [] }),
  }),
];
