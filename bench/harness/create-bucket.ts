import type { CreateBucketOptions, Database } from '../../src/index.ts';
import { eventually } from '../../test/tools/eventually.ts';

export interface NewBucket {
  readonly name: string;
  readonly options: CreateBucketOptions;
  /** The number of peers that will hold each shard. */
  readonly copies: number;
}

/** Resolves when every copy of the new bucket serves requests. */
export async function createBucket(db: Database, { name, options, copies }: NewBucket): Promise<void> {
  await db.createBucket(name, options);
  await eventually(`bucket ${name} is in place`, async () => {
    const { placement } = await db.showBucket(name);
    const serving = placement.map(({ holders }) => holders.filter(({ state }) => state === 'serving'));
    return serving.every((holders) => holders.length === copies);
  });
}
