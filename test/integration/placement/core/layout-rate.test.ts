import { expect, test } from '@jest/globals';
import type { PeerId } from '../../../../src/model/base/ids.js';
import { Catalog } from '../../../../src/model/placement/catalog.js';
import type { BucketDefinition } from '../../../../src/model/placement/statements.js';
import { createCounters, type ReplicaCore } from '../../../../src/replica/core/replica-core.js';
import { Turn } from '../../../../src/replica/core/turn.js';
import { CatalogUpkeep } from '../../../../src/replica/placement/catalog-upkeep.js';
import type { PlacementState } from '../../../../src/replica/placement/placement-state.js';
import type { StoreView } from '../../../../src/replica/state/store-interface.js';

test('a member that keeps starting and ending its decommission causes few signed layouts', () => {
  const admin = 'admin' as PeerId;
  const member = 'member' as PeerId;
  const definition = { kind: 'define', name: 'events', id: 'abc', revision: 1, on: [], shards: 1 };
  const catalog = new Catalog();
  catalog.add(definition as unknown as BucketDefinition);
  const listAssigned = (): PeerId[] => catalog.getLayout(definition)?.peers ?? [];
  // The member vacates whenever the layout lists it.
  const listShardCandidates = (): object[] => {
    const peers = listAssigned().includes(member) ? [admin] : [admin, member];
    return peers.map((peer) => ({ peer }));
  };
  let candidates = listShardCandidates();
  const state = {
    catalog,
    version: 0,
    listAssigned,
    listShardCandidates: () => candidates,
    isKnown: () => true,
    listMatching: () => [],
  };
  const core = { isRecovered: true, options: { durable: true, trustStore: { state: {} } } };
  const upkeep = new CatalogUpkeep(core as ReplicaCore, state as unknown as PlacementState);
  for (let now = 0; now < 3_600_000; now += 2_000) {
    const turn = new Turn({ mono: now, wall: now }, {} as StoreView, createCounters());
    for (const statement of upkeep.takeDue(turn)) catalog.add(statement);
    candidates = listShardCandidates();
    state.version++;
    upkeep.end(turn);
  }
  const revision = catalog.getLayout(definition)?.revision;
  expect(revision).toBeGreaterThan(100);
  expect(revision).toBeLessThan(110);
});
