import { expect, test } from '@jest/globals';
import { findWriteError } from '../../../../src/runtime/inspection/find-write-error.ts';
import type { PeerId } from '../../../../src/model/base/ids.ts';
import type { Leadership } from '../../../../src/model/consensus/leadership.ts';
import type { MemoryState } from '../../../../src/model/memory-state.ts';
import type { ReplicaCore } from '../../../../src/replica/core/replica-core.ts';

const healthy: Leadership = {
  role: 'leader',
  term: 1,
  leader: { id: 'one' as PeerId, name: 'one', url: null },
  voters: [],
  failureTolerance: 0,
  commitIndex: 1,
  uncommitted: 0,
};

test.each<[string, MemoryState, Partial<Leadership>, string | undefined]>([
  ['a leader with a bare quorum', 'warning', {}, undefined],
  ['a leader that has just lost its quorum', 'ok', { failureTolerance: -1 }, 'NOT_LEADER'],
  ['a follower that reaches only the leader', 'ok', { role: 'follower', failureTolerance: -1 }, undefined],
  ['a follower without a leader', 'ok', { role: 'follower', leader: null }, 'NOT_LEADER'],
  ['a full heap', 'full', {}, 'MEMORY_FULL'],
])('reports the write error of %s', (_name, memory, change, code) => {
  const conditions = { core: { memory } as ReplicaCore, storeError: undefined, now: 0, wall: 0 };
  expect(findWriteError(conditions, 'seats', { ...healthy, ...change })?.code).toBe(code);
});
