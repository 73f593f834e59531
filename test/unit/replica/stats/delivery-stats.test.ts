import { expect, test } from '@jest/globals';
import { chunk, op, peerId, push, TestReplica, vector } from '../builders.ts';

test('counts delivered writes per peer and mechanism, excluding duplicates and local writes', () => {
  const subject = new TestReplica();
  const a = subject.connect('A');
  const b = subject.connect('B');
  subject.write(['own', 'x']);
  for (const link of [a, b]) subject.receive(link, push(op('x', 1, 1, 'k')));
  subject.receive(a, push(op('x', 2, 2, 'k', null)));
  subject.receive(b, { type: 'vectors', reply: false, buckets: [['default' as never, vector('y:1-2')]] });
  subject.advance(100);
  const [deltaRequest] = subject.sent('deltaRequest', b);
  const request = deltaRequest?.request ?? 0;
  subject.receive(b, chunk({ request, entries: [op('y', 1, 1, 'l'), op('y', 2, 2, 'm')], last: true }));
  const { deliveryStats: trace } = subject.replica;
  expect(trace.get(peerId('A'))).toEqual({ push: 2, delta: 0, repair: 0 });
  expect(trace.get(peerId('B'))).toEqual({ push: 0, delta: 2, repair: 0 });
  expect(trace.get(peerId('C'))).toBeUndefined();
});
