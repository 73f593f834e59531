/** Commits in two gossip buckets. Whatever their outcome, both buckets must count the same sales. */
import { Choices } from '../choices.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import { type ClusterContents, type ClusterWorkload, UNMODELLED_PREFIX } from './workload.ts';

/** These take a bucket back to a backup, or lose the writes that only one disk had. */
const LOSSY_ACTIONS = [
  'restore',
  'restore-old',
  'rebuild',
  'restore-directory',
  'decommission-dead',
  'evict',
];
/** The peer of a client may lack one of the buckets. */
const REFUSALS = ['BUCKET_UNAVAILABLE'];

/** Returns the sum of the values with a prefix. */
function sumValues(contents: ClusterContents, { name }: LiveBucket, prefix: string): number {
  const rows = [...(contents.get(name) ?? [])].filter(([key]) => key.startsWith(prefix));
  return rows.reduce((sum, [, value]) => sum + Number(value), 0);
}

export function createSalesWorkload(deployment: Deployment): ClusterWorkload {
  const { clients, plan, availability } = deployment;
  /** The buckets and the key prefix of the sales since the last checkpoint. */
  let books: { readonly buckets: readonly LiveBucket[]; readonly prefix: string } | undefined;
  let sales = 0;
  return {
    ownChoices: new Choices(plan.seed),
    async work(choose) {
      const [orders, ...others] = deployment.listBuckets(['lww']);
      const totals = choose.oneIfAny(deployment.listBuckets(['counter'])) ?? choose.oneIfAny(others);
      const client = choose.oneIfAny(clients.library);
      if (!orders || !totals || !client) return;
      sales++;
      books ??= { buckets: [orders, totals], prefix: `${UNMODELLED_PREFIX}sales${sales}/` };
      const { buckets, prefix } = books;
      const key = `${prefix}${sales}`;
      const commit = (): Promise<unknown> => {
        const sale = client.db.atomic();
        for (const { name: bucket, policy } of buckets) {
          if (policy === 'counter') sale.incr(prefix, 1, { bucket });
          else sale.set(key, 1, { bucket });
        }
        return sale.commit({ idempotencyKey: sales % 4 === 0 ? key : undefined });
      };
      const bucket = buckets.find(({ isDeleted }) => isDeleted) ?? (buckets[1] as LiveBucket);
      const isEverywhere = buckets.every(({ layout, isRelocated }) => layout === 'config' && !isRelocated);
      const conflictCodes = isEverywhere ? [] : REFUSALS;
      await deployment.call({ feature: 'sales', client, bucket, conflictCodes }, `${key} sell`, commit);
    },
    findViolations(contents) {
      if (!books || books.buckets.some(({ isDeleted }) => isDeleted)) return [];
      if (LOSSY_ACTIONS.includes(availability.step?.action ?? '')) return [];
      const { buckets, prefix } = books;
      const counts = buckets.map((bucket) => sumValues(contents, bucket, prefix));
      return new Set(counts).size === 1 ? [] : [`half a sale: ${prefix} counts ${counts.join(' and ')}`];
    },
    settle() {
      books = undefined;
    },
  };
}
