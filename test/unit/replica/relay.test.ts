import { expect, test } from '@jest/globals';
import { TestReplica } from './builders.ts';

const CALL = Uint8Array.of(1);
const STOP_NOTICE = { type: 'relay', payload: new Uint8Array(0) } as const;

test.each([
  ['without a message', false, undefined],
  ['after a stop notice', true, STOP_NOTICE],
  ['with DUPLICATE', true, { type: 'goodbye', code: 'DUPLICATE', reason: '' }],
  ['with OVERLOADED', true, { type: 'goodbye', code: 'OVERLOADED', reason: '' }],
  ['with RECONNECT', false, { type: 'goodbye', code: 'RECONNECT', reason: '' }],
  ['with LEAVING alone', false, { type: 'goodbye', code: 'LEAVING', reason: '' }],
] as const)('a call whose link closes %s can be sent again: %s', (_, canResend, message) => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  subject.handle({ kind: 'relay', link, payload: CALL });
  const atGoodbye = message && subject.receive(link, message);
  const atClose = subject.handle({ kind: 'linkClosed', link, reason: 'closed' });
  const deliveries = atGoodbye?.deliveries ?? atClose.deliveries;
  expect(deliveries).toContainEqual({ link, payload: null, canResend });
});

test('a call that was queued behind the close of its link can be sent again', () => {
  const subject = new TestReplica();
  const link = subject.connect('A');
  subject.handle({ kind: 'linkClosed', link, reason: 'closed' });
  const { deliveries } = subject.handle({ kind: 'relay', link, payload: CALL });
  expect(deliveries).toEqual([{ link, payload: null, canResend: true }]);
});

test('a stopping peer sends its notice on unused and on new links', () => {
  const subject = new TestReplica();
  const used = subject.connect('A');
  const unused = subject.connect('B');
  subject.receive(used, { type: 'relay', payload: CALL });
  subject.handle({ kind: 'relayStopping' });
  const later = subject.connect('C');
  expect(subject.sent('relay', used)).toHaveLength(0);
  expect(subject.sent('relay', unused)).toHaveLength(1);
  expect(subject.sent('relay', later)).toHaveLength(1);
});
