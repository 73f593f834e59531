import type { OperationName } from '../../contract/operations/operation-map.ts';
import { listKeys, namesKeys, OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import { findShard } from '../../model/base/find-shard.ts';
import { getBucketOption } from '../../contract/operations/call-keys.ts';
import type { SessionRow } from '../../model/base/session-token.ts';

/** A call whose arguments and options have not been validated yet. */
export interface SessionCall {
  readonly name: OperationName;
  readonly args: readonly unknown[];
  readonly options: Readonly<Record<string, unknown>>;
}

/** Returns the rows of the buckets and shards that a call may use. If in doubt, it includes a row. */
export function selectRows(rows: Iterable<SessionRow>, { name, args, options }: SessionCall): SessionRow[] {
  // A release waits until the next holder can read the writes of every bucket.
  if (name === 'unlock') return [...rows];
  const traits = OPERATION_TABLE[name];
  // The items of a transaction name their own buckets, none of which is sharded.
  if (traits.subject === 'transaction') return [...rows].filter(({ shards }) => !shards);
  // A qualified name has the form `<name>@<id>`.
  const [bucket] = getBucketOption(options).split('@');
  const prefix = `${bucket}@`;
  const selected = [...rows].filter((row) => row.bucket === bucket || row.bucket.startsWith(prefix));
  const shards = selected.find((row) => row.shards)?.shards;
  if (!shards || !namesKeys(traits)) return selected;
  const usedShards = new Set(listKeys(args).map((key) => findShard(key, shards)));
  return selected.filter((row) => {
    // Such a row belongs to another definition of the bucket.
    const hasOtherLayout = row.shards !== shards;
    // The name of a shard ends with its number, after a dot.
    return hasOtherLayout || usedShards.has(Number(row.bucket.split('.')[1]));
  });
}
