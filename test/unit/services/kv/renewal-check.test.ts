import { expect, test } from '@jest/globals';
import { stampMillis } from '../../../../src/model/timestamp.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import { createRenewalCheck, REPORT_DELAY_MS } from '../../../../src/services/kv/reads/partial-batches.ts';
import { BUCKET, TestReplica } from '../../replica/builders.ts';

test('frequent renewals of a lost batch do not block reads forever', () => {
  const renewer = new TestReplica();
  renewer.write(['x', 'batch'], ['y', 'batch']);
  const { bucket: withoutBatch } = new TestReplica();
  let now = 0;
  const engine = { now: () => now, inspector: { findPeerWith: () => undefined } };
  const check = createRenewalCheck(engine as unknown as Engine);
  const renewAndRead = (): void => {
    renewer.handle({ kind: 'writes', writes: [{ bucket: BUCKET, ops: [{ key: 'x', touch: true }] }] });
    const cell = renewer.storage.get(BUCKET, 'x');
    now = Math.max(...cell.map(({ stamp }) => stampMillis(stamp)));
    check(withoutBatch, cell);
  };

  expect(renewAndRead).toThrow('still catching up');
  renewer.advance(REPORT_DELAY_MS);
  expect(renewAndRead).not.toThrow();
});
