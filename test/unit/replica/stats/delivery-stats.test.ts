import { expect, test } from '@jest/globals';
import { chunk, op, peerId, push, Subject, vector } from '../builders.js';

test('who brought what keys hold is counted, by how it came; not what was no news, nor what was written here', () => {
  const subject = new Subject();
  const [a, b] = [subject.meet('A'), subject.meet('B')] as const;
  subject.write(['own', 'x']);
  for (const link of [a, b]) subject.say(link, push(op('x', 1, 1, 'k')));
  subject.say(a, push(op('x', 2, 2, 'k', null)));
  subject.say(b, { type: 'vectors', reply: false, buckets: [['default' as never, vector('y:1-2')]] });
  subject.pass(100);
  const [{ request } = { request: 0 }] = subject.sent('deltaRequest', b);
  subject.say(b, chunk({ request, entries: [op('y', 1, 1, 'l'), op('y', 2, 2, 'm')], last: true }));
  const { trace } = subject.replica;
  expect(trace.get(peerId('A'))).toEqual({ push: 2, delta: 0, repair: 0 });
  expect(trace.get(peerId('B'))).toEqual({ push: 0, delta: 2, repair: 0 });
  expect(trace.get(peerId('C'))).toBeUndefined();
});
