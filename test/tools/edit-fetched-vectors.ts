import { jest } from '@jest/globals';
import type { BucketName } from '../../src/model/base/ids.ts';
import type { VersionVector } from '../../src/model/vector/version-vector.ts';
import type { PeerVectors, RequestOutcome } from '../../src/replica/core/inputs-and-effects.ts';
import { Turn } from '../../src/replica/core/turn.ts';

type FetchedVectors = Extract<RequestOutcome, { kind: 'vectors' }>;

/** Edits each reply to `fetchVectors` in this process, until the returned spy is restored. */
export function editFetchedVectors(edit: (fetched: FetchedVectors) => FetchedVectors): {
  mockRestore(): void;
} {
  const reply = Reflect.get(Turn.prototype, 'reply');
  return jest.spyOn(Turn.prototype, 'reply').mockImplementation(function (this: Turn, request, outcome) {
    const isFetched = 'kind' in outcome && outcome.kind === 'vectors';
    reply.call(this, request, isFetched ? edit(outcome) : outcome);
  });
}

/** Replaces a peer's vector of the default bucket. */
export function withVector(answer: PeerVectors, vector: VersionVector): PeerVectors {
  const copies = new Map(answer.copies);
  copies.set('default' as BucketName, { policy: 'lww', copy: 'serving', vector });
  return { ...answer, copies };
}
