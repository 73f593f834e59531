import type { PeerId } from '../../model/base/ids.ts';
import type { Engine } from '../../runtime/engine.ts';
import { listMissingWrites } from '../cluster/missing-writes.ts';
import { defineOperation, type Operation } from '../define-operation.ts';

/** The limits of each wait for other peers. A slow peer must not keep this one from erasing what it knows. */
const WAIT_LIMITS = { idleMs: 3_000, withinMs: 30_000 };

/** Fetches the deletes and renewals that other peers have acknowledged. Returns the peers that have answered. */
async function catchUp(engine: Engine): Promise<Set<PeerId>> {
  const { peers } = await engine.request({
    kind: 'fetchVectors',
    scope: 'cluster',
    skipsSuspects: true,
    ...WAIT_LIMITS,
  });
  const target = listMissingWrites(engine.buckets(), peers);
  await engine.request({ kind: 'awaitCovered', target, ...WAIT_LIMITS });
  return new Set(peers.map(({ peer }) => peer));
}

export const COMPACTION_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'compact',
    summary: 'removes deleted, replaced and expired values from the files of this peer',
    output: ({ reply, compactionResult }) => reply(compactionResult),
    access: 'admin',
    resource: 'everything',
    http: { method: 'POST', path: '/compact' },
    uses: ['engine'],
    handler: async ({ services: { engine } }) => ({ value: await engine.compact(() => catchUp(engine)) }),
  }),
];
