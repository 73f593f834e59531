/**
 * Sums keys and bytes by bucket and prefix, for the command `du` and for the console. The client does the summing,
 * one page at a time, so the peer keeps no state. The peer merges the shards, and reads each at one holder.
 */
import type { ArgsOf, BucketListing, OptionsOf, ReplyOf } from '../../contract/operations/operation-map.ts';
import type { KeySize } from '../../contract/schemas/kv-replies.ts';
import { compareUtf8 } from '../../model/base/compare-utf8.ts';
import type { ErrorCode, RumeurError } from '../../model/base/errors.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { covers, type Grant, parseGrant, SOME_KEY } from '../../model/security/grant.ts';
import { LargestItems } from './largest-items.ts';
import { type Breakdown, type Grouping, PrefixSums, type Usage } from './prefix-sums.ts';

export const DEFAULT_GROUPING: Grouping = { prefix: '', separators: ':/', depth: 8, top: 10 };

/** These errors concern one bucket, so the others can still be measured. */
const BUCKET_ERRORS: readonly ErrorCode[] = [
  'BUCKET_UNAVAILABLE',
  'BUCKET_UNKNOWN',
  'CATCHING_UP',
  'NOT_LEADER',
  'TIMEOUT',
];

export interface SpaceQuery extends Grouping {
  readonly buckets: ReadonlyMap<string, BucketListing>;
  readonly request: <N extends 'size' | 'sizes' | 'whoami'>(
    name: N,
    args: ArgsOf<N>,
    options: OptionsOf<N>,
  ) => Promise<ReplyOf<N, 'stored'>>;
  /** Receives the number of keys so far. As in a `BucketListing`, each member of a set counts as one. */
  readonly onProgress: (keys: number) => void;
}

export interface BucketUsage extends Breakdown {
  readonly bucket: string;
  /** Whether the token may read only some of the requested keys. */
  readonly restricted: boolean;
}

export interface LargeKey extends Omit<KeySize, 'after'> {
  readonly bucket: string;
}

export interface SpaceReport extends Usage {
  /** The largest comes first. A bucket is absent if the token may read none of the requested keys. */
  readonly buckets: BucketUsage[];
  readonly largestKeys: readonly LargeKey[];
  /** The buckets that could not be read. No sum includes them. */
  readonly failed: { readonly bucket: string; readonly code: ErrorCode; readonly message: string }[];
}

/** One key, or all keys with a prefix. */
type Part = Pick<Grant, 'key' | 'isPrefix'>;

/** @throws the errors of `query.request`, except those that the report lists in `failed` */
export async function measureSpace(query: SpaceQuery): Promise<SpaceReport> {
  const { value: identity } = await query.request('whoami', [], {});
  const grants = identity.grants.flatMap((text) => parseGrant(text) ?? []);
  const scan = new SpaceScan(query);
  const report: SpaceReport = { keys: 0, bytes: 0, buckets: [], largestKeys: scan.largest.items, failed: [] };
  for (const bucket of query.buckets.keys()) {
    const parts = listReadableParts(grants, toUserName(bucket), query.prefix);
    if (parts.length === 0) continue;
    try {
      const usage = await scan.measureBucket(bucket, parts);
      report.buckets.push(usage);
      report.keys += usage.keys;
      report.bytes += usage.bytes;
    } catch (error) {
      // The console bundles this module separately, so `instanceof` would test another class.
      const { code, message } = error as RumeurError;
      if (!BUCKET_ERRORS.includes(code)) throw error;
      report.failed.push({ bucket, code, message });
    }
  }
  report.buckets.sort((a, b) => b.bytes - a.bytes);
  return report;
}

/** Returns the final value of `onProgress`, or `undefined` if it is unknown. */
export function estimateKeys(buckets: SpaceQuery['buckets'], prefix: string): number | undefined {
  if (prefix !== '') return undefined;
  let total = 0;
  for (const { keys } of buckets.values()) {
    if (keys === undefined) return undefined;
    total += keys;
  }
  return total;
}

/** Returns the parts of a prefix that the grants cover. They are in key order, and do not overlap. */
function listReadableParts(grants: readonly Grant[], bucket: string, prefix: string): Part[] {
  const coversAll = grants.some((grant) => covers(grant, 'read', bucket, { prefix }));
  if (coversAll) return [{ key: prefix, isPrefix: true }];
  const inside = grants
    .filter((grant) => covers(grant, 'read', bucket, SOME_KEY) && grant.key.startsWith(prefix))
    .sort((a, b) => compareUtf8(a.key, b.key) || Number(b.isPrefix) - Number(a.isPrefix));
  const parts: Grant[] = [];
  for (const grant of inside) {
    const previous = parts.at(-1);
    if (!previous || !covers(previous, 'read', bucket, grant.key)) parts.push(grant);
  }
  return parts;
}

class SpaceScan {
  readonly largest: LargestItems<LargeKey>;
  readonly #query: SpaceQuery;
  #progress = 0;

  constructor(query: SpaceQuery) {
    this.#query = query;
    this.largest = new LargestItems(query.top);
  }

  async measureBucket(bucket: string, parts: readonly Part[]): Promise<BucketUsage> {
    const sums = new PrefixSums(this.#query);
    const largest = new LargestItems<KeySize>(this.#query.top);
    for await (const rows of this.#readPages(bucket, parts)) {
      for (const row of rows) {
        this.#progress += row.members ?? 1;
        const size = row.after === undefined ? row : await this.#finishSet(bucket, row);
        // A grant may name a key that does not exist.
        if (size.bytes === 0) continue;
        sums.add(size.key, size.bytes);
        largest.offer(size);
      }
      this.#query.onProgress(this.#progress);
    }
    for (const size of largest.items) this.largest.offer({ bucket, ...size });
    const restricted = parts.some(({ key, isPrefix }) => !isPrefix || key !== this.#query.prefix);
    return { bucket, restricted, ...sums.finish() };
  }

  async *#readPages(bucket: string, parts: readonly Part[]): AsyncGenerator<readonly KeySize[]> {
    const { request } = this.#query;
    for (const { key, isPrefix } of parts) {
      if (!isPrefix) {
        const { value } = await request('size', [key], { bucket });
        yield [value];
        continue;
      }
      let after: string | undefined;
      do {
        const page = await request('sizes', [], { bucket, prefix: key, after });
        yield page.value;
        after = page.after;
      } while (after !== undefined);
    }
  }

  /** Adds the remaining members of a large set. */
  async #finishSet(bucket: string, start: KeySize): Promise<KeySize> {
    const { key } = start;
    let { bytes, members = 0, after } = start;
    while (after !== undefined) {
      const { value } = await this.#query.request('size', [key], { bucket, after });
      bytes += value.bytes;
      members += value.members ?? 0;
      after = value.after;
      this.#progress += value.members ?? 0;
      this.#query.onProgress(this.#progress);
    }
    return { key, bytes, members };
  }
}
