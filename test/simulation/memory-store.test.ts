import { expect, test } from '@jest/globals';
import { Random } from '../../src/model/base/random.ts';
import { SimMemoryStore } from '../../simulator/sim-memory-store.ts';
import { peerId } from '../unit/replica/builders.ts';
import { BUCKETS, expectSame, KEYS } from '../integration/compliance/store.checks.ts';
import { type ModelOp, WRITER_IDS, StoreModel } from '../integration/compliance/store.model.ts';

/**
 * Generates a random write typical of a large simulation. Sequence numbers increase, with small gaps for lost
 * frames.
 */
function draw(random: Random): ModelOp {
  const pick = <T>(items: readonly T[]): T => items[random.integer(0, items.length - 1)] as T;
  return {
    bucket: pick(BUCKETS),
    writerId: pick(WRITER_IDS),
    key: pick(KEYS),
    value: random.float() < 0.3 ? null : `${random.integer(0, 255)}`,
    kind: pick(['replace', 'replace', 'beside', 'drop']),
    skip: pick([0, 0, 0, 3, 17]),
  };
}

test('SimMemoryStore matches the store model', () => {
  const random = Random.fromNumber(7);
  const store = new SimMemoryStore({ peerId: peerId('p'), writerId: WRITER_IDS[0] as ModelOp['writerId'] });
  const model = new StoreModel();
  expectSame(store, model, [{}]);
  for (let i = 0; i < 60; i++) {
    const ops = Array.from({ length: random.integer(1, 6) }, () => draw(random));
    store.commit(model.batch(ops));
    if (i % 10 === 9) expectSame(store, model, [{}, { prefix: 'a' }, { after: 'ab' }]);
  }
  expectSame(store, model);
  const bucket = BUCKETS[0] as ModelOp['bucket'];
  const tombstones = WRITER_IDS.flatMap((writerId) => [...store.collectable(bucket, writerId, 1, 100)]);
  expect(tombstones.length).toBeGreaterThan(0);
});
