import * as z from 'zod';
import { flagOption, invalidArgument, textOption } from '../../contract/parameter-builders.js';
import type { BucketName } from '../../model/base/ids.js';
import { RumeurError } from '../../model/base/errors.js';
import type { Version } from '../../model/renewals-and-invalidations.js';
import { stampFromText } from '../../model/timestamp.js';
import { dotFromText, isDotText } from '../../model/vector/dot.js';
import type { PutOp } from '../../model/write-op.js';
import { type Caller, defineOperation, type Operation } from '../define-operation.js';
import { getBucket, pickOptions } from '../../contract/shared-options.js';
import { callHolder, definePeerOperation } from '../placement/peer-operation.js';
import { MAX_CLAIMS } from './remote-keys.js';

/** The options that `set` has for ephemeral keys. */
export const EPHEMERAL_OPTIONS = {
  ephemeral: flagOption(
    'the key disappears when this connection ends or its peer becomes unreachable. Requires an `lww` bucket, and is not available over HTTP',
  ),
  restores: textOption(
    'with `ephemeral`, after a reconnect: `<timestamp>.<version>` of the original write. The write fails if the key has been changed since',
  ),
};

interface EphemeralWriteOptions {
  readonly ephemeral?: boolean | undefined;
  readonly restores?: string | undefined;
  readonly idempotencyKey?: string | undefined;
}

/**
 * Runs a write that has one of the `EPHEMERAL_OPTIONS`.
 * @throws RumeurError `ARGUMENT_INVALID`, `OVERLOADED`
 */
export function writeEphemeral<T>(
  caller: Caller,
  bucket: string,
  op: PutOp,
  { ephemeral, restores, idempotencyKey }: EphemeralWriteOptions,
  write: (op: PutOp) => Promise<T>,
): Promise<T> {
  if (ephemeral !== true) throw invalidArgument('option "restores" requires option "ephemeral"');
  // A retry over a new connection would return the first result, although that key has been released.
  if (idempotencyKey !== undefined)
    throw new RumeurError('ARGUMENT_INVALID', 'an ephemeral write cannot have an idempotency key', {
      hint: 'omit "idempotencyKey", and repeat the write if its outcome is unknown',
    });
  if (!caller.getOwner)
    throw new RumeurError('ARGUMENT_INVALID', 'an ephemeral key needs a lasting connection', {
      hint: 'write it with the library or over Socket.IO. Over HTTP, set a TTL and renew it with touch',
    });
  const target = { bucket: bucket as BucketName, key: op.key, restores: parseOriginalWrite(restores) };
  return caller.service.ephemeral.write(caller.getOwner(), target, (fields) => write({ ...op, ...fields }));
}

function parseOriginalWrite(text: string | undefined): Version | undefined {
  if (text === undefined) return undefined;
  const [stamp, dot] = [stampFromText(text.slice(0, 16)), text.slice(17)];
  if (stamp !== undefined && isDotText(dot)) return { ...dotFromText(dot), stamp };
  throw invalidArgument('option "restores" must be the timestamp and version of a write, joined by a dot');
}

/** The owner in a message from another peer. */
export const ownerSchema = z.tuple([z.string().regex(/^[\w-]{21}\.[\w-]{10}$/), z.int().nonnegative()]);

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
      parse: (given: unknown) => claims.parse(given),
    },
  ],
  options: pickOptions('bucket'),
  access: 'write',
  handler: async ({ service }, [given], options) => ({
    value: await service.ephemeral.checkClaims(getBucket(options), given),
  }),
});

/** Lets the ephemeral service reach the holders of buckets. @param caller a caller without limits */
export function connectRemoteKeys(caller: Caller): void {
  caller.service.ephemeral.remoteKeys.checkClaims = async (bucket, given) =>
    (await callHolder(CHECK_CLAIMS, caller, [given], { bucket })).value as boolean[];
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
