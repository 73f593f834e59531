import type { OperationName } from '../../contract/operations/operation-map.ts';
import { listKeys, namesKeys, OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import { findShard } from '../../model/base/find-shard.ts';
import { getBucketOption, getTextOption } from '../../contract/operations/call-keys.ts';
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
  const bucket = getBucketOption(options);
  if (traits.subject !== 'transaction') {
    return selectBucketRows([...rows], bucket, namesKeys(traits) ? args : undefined);
  }
  // Each item of a transaction may name its own bucket.
  const items: unknown[] = Array.isArray(args[0]) ? args[0] : [];
  const byBucket = Map.groupBy(items, (item) => getTextOption(item, 'bucket') ?? bucket);
  const allRows = [...rows];
  const selected = [...byBucket].flatMap(([itemBucket, group]) =>
    selectBucketRows(allRows, itemBucket, [group]),
  );
  return [...new Set(selected)];
}

/** @param args the arguments, if the first one names all keys of the call */
function selectBucketRows(
  rows: readonly SessionRow[],
  name: string,
  args?: readonly unknown[],
): SessionRow[] {
  // A qualified name has the form `<name>@<id>`.
  const [bucket] = name.split('@');
  const prefix = `${bucket}@`;
  const selected = rows.filter((row) => row.bucket === bucket || row.bucket.startsWith(prefix));
  const shards = selected.find((row) => row.shards)?.shards;
  if (!shards || !args) return selected;
  const usedShards = new Set(listKeys(args).map((key) => findShard(key, shards)));
  return selected.filter((row) => {
    // Such a row belongs to another definition of the bucket.
    const hasOtherLayout = row.shards !== shards;
    // The name of a shard ends with its number, after a dot.
    return hasOtherLayout || usedShards.has(Number(row.bucket.split('.')[1]));
  });
}
