import { expect, test } from '@jest/globals';
import type { ClusterStatus } from '../../../src/contract/schemas/diagnostics.ts';
import type { Status } from '../../../src/contract/schemas/status.ts';
import type { PlacementView } from '../../../src/model/placement/placement-view.ts';
import { toStoredName } from '../../../src/model/placement/stored-names.ts';
import { nameClusterStatus } from '../../../src/reporting/snapshot/display-names.ts';

const PLACEMENT = { findBuckets: () => [], getLabels: () => ({}) } as unknown as PlacementView;
const ID = 'b1';

/** @param copies the name, the shard and the number of keys of each copy. A key has 10 bytes. */
function createPeer(...copies: [name: string, shard: number | undefined, keys: number][]): object {
  const buckets = copies.map(
    ([name, shard, keys]) => [toStoredName({ name, id: ID }, shard), { keys, bytes: 10 * keys }] as const,
  );
  return { lag: {}, status: { buckets: Object.fromEntries(buckets), links: [], writes: [] } };
}

test('the size of a placed bucket counts the largest copy of each shard once', () => {
  const peers = [
    createPeer(['carts', 1, 5], ['carts', 0, 2], ['logs', undefined, 4]),
    createPeer(['carts', 0, 3], ['logs', undefined, 1]),
  ];
  const status = { peers, writes: [] } as unknown as ClusterStatus;
  const placed = { carts: {}, logs: {}, silent: {} } as unknown as Status['placement'];
  const shardSizes = [
    { shard: 0, keys: 3, bytes: 30 },
    { shard: 1, keys: 5, bytes: 50 },
  ];
  expect(nameClusterStatus(PLACEMENT, status, placed).placement).toEqual({
    carts: { keys: 8, shardSizes },
    logs: { keys: 4 },
    silent: { keys: 0 },
  });
});
