/** Routes the calls of a restore to the shards of a bucket, and combines their replies. */
import type { BucketName } from '../../model/base/ids.ts';
import { splitSetMemberKey } from '../../model/policies/set.ts';
import type { CallRouter } from '../define-operation.ts';
import { gather, pickShard, routeByKey } from '../placement/route-call.ts';
import {
  type RestoreCheck,
  addOutcomes,
  type RestoreEntry,
  type RestoreReport,
} from '../../contract/types/restore.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import { invalidArgument } from '../../model/base/errors.ts';

/** Asks a holder of every shard, so that a restore starts only if it can reach them all. */
export const routeCheck: CallRouter<ReplyOf<'checkRestore'>> = async (call) => {
  const { operation, caller, args, options, name } = call;
  const { storedNames, definition } = caller.services.placement.resolve(name);
  const calls = storedNames.map((bucket) => {
    return () => caller.router.run(operation, caller, args, { ...options, bucket });
  });
  const { replies } = await gather(caller, options, operation.access, calls);
  const checks = replies.map(({ value }) => value);
  const worst = checks.find(({ isCaughtUp }) => isCaughtUp === false) ?? checks[0];
  const value = {
    ...(worst as RestoreCheck),
    unreachable: Math.max(...checks.map(({ unreachable }) => unreachable)),
    ...(definition?.shards !== undefined && { shards: definition.shards }),
  };
  return { value };
};

/** Sends each entry to its shard. All members of a set belong to the shard of the set's key. */
export const routeEntries: CallRouter<ReplyOf<'restore'>> = async (call) => {
  const { operation, caller, args, options, name } = call;
  const { storedNames, policy } = caller.services.placement.resolve(name);
  if (storedNames.length === 1) return routeByKey(call);
  const groups = new Map<BucketName, RestoreEntry[]>();
  const entries = operation.args[0]?.parse(args[0], caller, options) as RestoreEntry[];
  for (const entry of entries) {
    const key = policy.features.has('sets') ? splitSetMemberKey(entry.key).key : entry.key;
    groups.getOrInsertComputed(pickShard(storedNames, key), () => []).push(entry);
  }
  const calls = [...groups].map(([bucket, group]) => {
    return () => caller.router.run(operation, caller, [group], { ...options, bucket });
  });
  const { replies } = await gather(caller, options, operation.access, calls);
  const outcomes: RestoreReport = {};
  for (const { value } of replies) addOutcomes(outcomes, value.outcomes);
  return { value: { outcomes } };
};

/** Each shard has its own position in the range, so the caller prunes one shard at a time. */
export const routePrune: CallRouter<ReplyOf<'prune'>> = ({ operation, caller, args, options, name }) => {
  const { storedNames } = caller.services.placement.resolve(name);
  const { shard } = options as { readonly shard?: number };
  const isAmbiguous = shard === undefined && storedNames.length > 1;
  const bucket = storedNames[shard ?? 0];
  if (isAmbiguous || bucket === undefined) {
    throw invalidArgument(
      `the option shard must be from 0 to ${storedNames.length - 1} for the bucket '${name}'`,
    );
  }
  return caller.router.run(operation, caller, args, { ...options, bucket });
};
