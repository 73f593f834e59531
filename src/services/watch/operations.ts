import * as z from 'zod';
import { RumeurError } from '../../model/base/errors.ts';
import { getBucket, type Options, pickOptions } from '../../contract/shared-options.ts';
import { MAX_TTL_MS } from '../../contract/limits.ts';
import { boundedString, defineArgument, integerOption } from '../../contract/parameter-builders.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import { checkKeyPart } from '../../contract/key-value-validation.ts';
import { type Caller, defineOperation, type Operation, type Subscriptions } from '../define-operation.ts';
import { findStart, resolveStreamBucket, routeRetain } from './routed-streams.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import type { Policy } from '../../model/policies/policy.ts';

const WATCH_ID = defineArgument({
  name: 'id',
  description: 'the id that `watch` or `subscribe` returned',
  example: 'V1StGXR8_Z5jdHi6B-myT',
  schema: () => z.string(),
});

const MAX_CONSUMER_LENGTH = 128;

const CONSUMER = defineArgument({
  name: 'consumer',
  description: 'the name of a durable consumer of the change feed',
  example: 'search-index',
  schema: () => boundedString(MAX_CONSUMER_LENGTH),
});

const SUPPORTED_POLICIES: Record<'cache' | 'view', readonly Policy['name'][]> = {
  cache: ['lww', 'record', 'leader'],
  view: ['lww', 'record', 'leader', 'fww', 'siblings', 'counter'],
};

const DEFAULT_HOLD_MS = 86_400_000;

export function getSubscriptions({ watches }: Caller): Subscriptions {
  if (watches) return watches;
  throw new RumeurError('INTERNAL', 'the operation needs a caller with a connection');
}

/** Defines an operation that ends a watch or a subscription. */
export const defineStopOperation = (name: 'unwatch' | 'unsubscribe', summary: string): Operation =>
  defineOperation({
    name,
    summary,
    args: [WATCH_ID],
    output: ({ reply }) => reply(z.null()),
    access: 'read',
    resource: 'own',
    handler: (caller, [id]) => {
      if (getSubscriptions(caller).stop(id)) return { value: null };
      throw new RumeurError('NOT_FOUND', `this connection has no watch or subscription ${quote(id)}`, {
        hint: 'a watch ends on "unwatch", on WATCH_OVERFLOW, or when its connection closes',
      });
    },
  });

/** Nothing would stop a stream that starts after its connection has closed. */
function checkConnected(caller: Caller): void {
  const disconnected = caller.disconnectSignal?.();
  if (disconnected?.aborted) throw new RumeurError('CLOSED', 'the client has disconnected');
}

/** @throws `UNSUPPORTED_BY_POLICY`, `CURSOR_EXPIRED` */
function checkPurpose({ name }: Policy, purpose: keyof typeof SUPPORTED_POLICIES, since?: string): void {
  // A replay would read values without sending them, and so escape the caller's bandwidth quota.
  if (purpose === 'cache' && since !== 'now') {
    throw new RumeurError('CURSOR_EXPIRED', 'the feed of a cache cannot replay earlier changes', {
      hint: 'empty the cache, and start with since: "now"',
    });
  }
  const supported = SUPPORTED_POLICIES[purpose];
  if (supported.includes(name)) return;
  throw new RumeurError('UNSUPPORTED_BY_POLICY', `a ${purpose} does not support the policy '${name}'`, {
    hint: `use a bucket with one of these policies: ${supported.join(', ')}`,
  });
}

/** Asks a holder where the stream starts. The holder first waits for the writes of the session. */
async function watchAtHolder(
  caller: Caller<'engine' | 'sessions'>,
  options: Options,
): Promise<ReplyOf<'watch'>> {
  const { prefix = '', raw = false, since } = options;
  checkKeyPart(prefix, 'the prefix');
  const watches = getSubscriptions(caller);
  const bucket = getBucket(options);
  const cursor = await findStart(caller, { bucket, prefix }, since, options.session);
  checkConnected(caller);
  if (since !== undefined) return { value: { id: watches.follow(bucket, prefix, cursor, options) } };
  return { value: { id: watches.start(bucket, prefix, raw, cursor), cursor } };
}

export const WATCH_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'watch',
    summary:
      'sends each change from now on, or since a cursor, as a `change` event until the connection closes',
    options: pickOptions('bucket', 'prefix', 'raw', 'since', 'purpose'),
    output: ({ reply }) =>
      reply(
        z.strictObject({
          id: z.string(),
          cursor: z
            .string()
            .exactOptional()
            .describe('without `since`: the cursor at which the watch starts'),
        }),
      ),
    access: 'read',
    resource: 'range',
    httpStream: {
      operationId: 'changes',
      summary: 'streams the changes since a cursor, and then live changes until the client disconnects',
      path: '/changes',
      items: 'changes',
    },
    uses: ['engine', 'watch'],
    handler: (caller, _args, options) => {
      const { prefix = '', raw = false, since } = options;
      checkKeyPart(prefix, 'the prefix');
      const watches = getSubscriptions(caller);
      const bucket = getBucket(options);
      const { engine, watch } = caller.services;
      if (options.purpose) checkPurpose(engine.bucket(bucket).policy, options.purpose, options.since);
      if (since !== undefined) {
        return watch.whenStartable(bucket, since, () => {
          checkConnected(caller);
          return { value: { id: watches.follow(bucket, prefix, since, options) } };
        });
      }
      const cursor = watch.cursor(bucket, prefix, 'now', 'watch');
      return { value: { id: watches.start(bucket, prefix, raw), cursor } };
    },
    route: ({ operation, caller, args, options, name }) => {
      const routed = { ...options, bucket: resolveStreamBucket(caller, name, options.prefix) };
      const { engine, placement } = caller.services;
      if (options.purpose) checkPurpose(placement.resolve(name).policy, options.purpose, options.since);
      const isServing = engine.placement.getCopyState(routed.bucket as BucketName) === 'serving';
      return isServing ? operation.execute(caller, args, routed) : watchAtHolder(caller, routed);
    },
  }),
  defineStopOperation('unwatch', 'ends a watch'),
  defineOperation({
    name: 'retainChanges',
    summary: 'keeps the deletes and expiries after a cursor, until a durable consumer has read them',
    args: [CONSUMER],
    options: {
      ...pickOptions('bucket', 'prefix', 'since'),
      ttlMs: integerOption(
        'for how many milliseconds the consumer may be absent or behind; ' +
          '0 releases the hold; default: one day',
        0,
        MAX_TTL_MS,
      ),
    },
    output: ({ reply }) =>
      reply(
        z.strictObject({
          cursor: z.string().describe('the cursor from which the consumer reads the feed'),
          expiresAt: z.number().describe('when the hold ends, in milliseconds since 1970'),
        }),
      ),
    // A hold uses disk space on every holder of the bucket, and can replace the hold of another consumer.
    access: 'admin',
    resource: 'rangeContent',
    http: { method: 'POST', path: '/consumers/{consumer}' },
    uses: ['watch'],
    handler: async ({ services }, [consumer], options) => {
      const { prefix = '', since = 'now', ttlMs = DEFAULT_HOLD_MS } = options;
      checkKeyPart(prefix, 'the prefix');
      const scope = { bucket: getBucket(options), prefix };
      return { value: await services.watch.retain(consumer, scope, since, ttlMs) };
    },
    route: routeRetain,
  }),
];
