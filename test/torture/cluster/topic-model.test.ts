import { expect, test } from '@jest/globals';
import { type SubscriberEvent, TopicModel } from './topic-model.ts';

const model = new TopicModel<string>();
// The call of message 4 has failed.
for (const message of [1, 3, 5]) model.acknowledge('a', message);
model.acknowledge('b', 2);

const receive = (...messages: number[]): SubscriberEvent[] => messages.map((message) => ({ message }));
const gapAfter = (excusedUpTo: number): SubscriberEvent => ({ excusedUpTo });

test.each([
  ['every acknowledged message arrives', receive(2, 1, 3, 5)],
  ['a failed call delivers its message late', receive(1, 2, 3, 5, 4)],
  ['a gap precedes the next message', [...receive(1, 2), gapAfter(3), ...receive(5)]],
  ['a gap follows the last message', [...receive(1, 2), gapAfter(5)]],
])('the model accepts that %s', (_name, events) => {
  expect(model.findUnreportedLoss(events, ['a', 'b'])).toBeUndefined();
});

test.each([
  ['no gap', receive(1, 2, 5)],
  ['a gap before its publication', [...receive(1), gapAfter(2), ...receive(5)]],
  ['a gap after the next message', [...receive(1, 2, 5), gapAfter(5)]],
])('the model finds a missed message with %s', (_name, events) => {
  expect(model.findUnreportedLoss(events, [])).toBe('got message 5 without 3');
});

test('only a publisher that still runs must deliver or report its last message', () => {
  const events = receive(1, 2, 3);
  expect(model.findUnreportedLoss(events, ['a', 'b'])).toBe('lacks message 5, the last of its publisher');
  expect(model.findUnreportedLoss(events, ['b'])).toBeUndefined();
});
