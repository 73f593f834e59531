/* The operations behind `rumeur restore`. The restore service is loaded on the first call. */
import * as z from 'zod';
import {
  boundedString,
  defineArgument,
  flagOption,
  integerOption,
  textOption,
} from '../../contract/parameter-builders.ts';
import { getBucket, OPTIONS, pickOptions } from '../../contract/shared-options.ts';
import { isId, MAX_KEY_BYTES, type WriterId } from '../../model/base/ids.ts';
import { MAX_SHARDS } from '../../model/placement/stored-names.ts';
import { MAX_WRITER_IDS } from '../../protocol/limits.ts';
import { type Caller, defineOperation, type Operation } from '../define-operation.ts';
import { checkSelectors } from '../kv/writes/bulk-delete-checks.ts';
import { routeCheck, routeEntries, routePrune } from './restore-routes.ts';
import { RESTORE_OUTCOMES, type RestoreEntry, type RestoreResult } from '../../contract/types/restore.ts';
import { startWait } from '../cluster/sync-wait.ts';

const MAX_RESTORED_ENTRIES = 1000;
/** Leaves room for the restores that continue a sequence number. */
const MAX_TOTAL_SEQ = 2 ** 52;

const buildTotalSchema = () =>
  z.strictObject({
    writerId: z.string().refine(isId) as unknown as z.ZodType<WriterId>,
    seq: z.int().min(0).max(MAX_TOTAL_SEQ),
    total: z.int(),
  });

const ENTRIES = defineArgument<readonly RestoreEntry[]>({
  name: 'entries',
  description:
    'the values from the backup, each as stored JSON text. Repeat a key for its siblings. A member of a set has the key `<key>\\u0000<member>` and the value `true`',
  example: [{ key: 'city', value: '"Lyon"' }],
  expected: `a list of at most ${MAX_RESTORED_ENTRIES} objects with key, value, and optionally expiresAt, tags and totals`,
  schema: () =>
    z
      .array(
        z.strictObject({
          key: boundedString(MAX_KEY_BYTES),
          value: z.string(),
          expiresAt: OPTIONS.expiresAt.schema().optional(),
          tags: OPTIONS.tags.schema().optional(),
          totals: z.array(buildTotalSchema()).max(MAX_WRITER_IDS).optional(),
        }),
      )
      .max(MAX_RESTORED_ENTRIES),
});

const KEPT_KEYS = defineArgument<readonly string[]>({
  name: 'keys',
  description: 'the keys of the range that the backup has, in the same form as for `restore`',
  example: ['city'],
  schema: () => z.array(boundedString(MAX_KEY_BYTES)).max(MAX_RESTORED_ENTRIES),
});

const DRY_RUN = flagOption('returns the outcomes, and writes nothing');

const buildResultSchema = (count: z.ZodType) =>
  z.strictObject({
    outcomes: z.partialRecord(
      z.enum(RESTORE_OUTCOMES),
      z.strictObject({ count, examples: z.array(z.string()) }),
    ),
  });

/** Fails with `NOT_LEADER` before the caller's deadline, which would hide the cause. */
async function waitForLeader(caller: Caller<'consensus'>, bucket: string): Promise<void> {
  const group = caller.services.consensus.buckets.get(bucket);
  const waitMs = caller.attemptMs ?? caller.replyWithinMs;
  if (waitMs !== undefined && group && !group.isLeaderReady) await group.waitForLeader(waitMs);
}

export const RESTORE_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'checkRestore',
    summary: 'checks that the caller may restore a range, and returns what a backup must match',
    options: pickOptions('bucket', 'prefix', 'timeoutMs'),
    output: ({ reply, count, policy }) =>
      reply(
        z.strictObject({
          cluster: z.string(),
          policy,
          limits: z.strictObject({ valueBytes: count, valueDepth: count, siblings: count }),
          now: z.number().describe('the time of the cluster, in milliseconds since 1970'),
          isCaughtUp: z
            .boolean()
            .describe(
              'whether the holders have fetched the earlier writes of the peers that they reach, within `timeoutMs`. Absent without that option',
            )
            .exactOptional(),
          unreachable: count.describe('the number of known holders that this peer cannot reach'),
          shards: count.describe('the number of shards of a sharded bucket').exactOptional(),
        }),
      ),
    access: 'write',
    resource: 'rangeContent',
    http: { method: 'POST', path: '/restore/check' },
    route: routeCheck,
    uses: ['restore'],
    handler: async (caller, _args, options) => {
      const { timeoutMs } = options;
      const wait = timeoutMs === undefined ? undefined : startWait(timeoutMs, caller.disconnectSignal?.());
      const restore = await caller.services.restore();
      return { value: await restore.check(getBucket(options), wait) };
    },
  }),
  defineOperation({
    name: 'restore',
    summary: 'writes up to 1,000 entries of a backup, and skips the keys that have a value',
    args: [ENTRIES],
    options: {
      ...pickOptions('bucket', 'prefix'),
      source: textOption(
        'the stored name of the bucket in the backup. The `totals` of counters apply only to that bucket',
      ),
      replace: flagOption('also replace the values that differ', { destructive: true }),
      imported: flagOption(
        "the entries come from an import, so those without `expiresAt` take the bucket's default TTL",
      ),
      dryRun: DRY_RUN,
    },
    output: ({ reply, count }) => reply(buildResultSchema(count)),
    access: 'write',
    resource: 'rangeContent',
    http: { method: 'POST', path: '/restore' },
    route: routeEntries,
    uses: ['consensus', 'restore'],
    handler: async (caller, [entries], options) => {
      const bytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
      const restore = await caller.services.restore();
      const write = async (): Promise<RestoreResult> => {
        await waitForLeader(caller, getBucket(options));
        return restore.restore(entries, options);
      };
      return { value: await caller.trackWrite(bytes, write) };
    },
  }),
  defineOperation({
    name: 'prune',
    summary: 'deletes the keys of a range that a backup lacks, apart from ephemeral keys',
    args: [KEPT_KEYS],
    options: {
      ...pickOptions('bucket', 'prefix', 'all'),
      after: textOption('the range starts after this key'),
      through: textOption('the range ends with this key'),
      shard: integerOption('the shard to prune; required for a sharded bucket', 0, MAX_SHARDS - 1),
      dryRun: DRY_RUN,
    },
    output: ({ reply, count }) => {
      const after = z.string().describe('set if the range is not finished: call again with this `after`');
      return reply(buildResultSchema(count).extend({ after: after.exactOptional() }));
    },
    access: 'write',
    resource: 'rangeContent',
    http: { method: 'POST', path: '/restore/prune' },
    route: routePrune,
    uses: ['restore'],
    handler: async (caller, [keys], options) => {
      checkSelectors('prune', { prefix: options.prefix }, options);
      const bytes = keys.reduce((sum, key) => sum + key.length, 0);
      const restore = await caller.services.restore();
      return { value: await caller.trackWrite(bytes, () => restore.prune(keys, options)) };
    },
  }),
];
