import { expect, test } from '@jest/globals';
import fc from 'fast-check';
import {
  type StreamFrame,
  StreamReceiver,
  StreamSender,
} from '../../../src/integrations/socket-io/ordered-stream.js';

const LOSS = '<loss>';

function createPair() {
  const inTransit: StreamFrame[] = [];
  const received: string[] = [];
  const sender = new StreamSender((frame) => inTransit.push(frame));
  const receiver = new StreamReceiver(0, {
    onLine: (line) => received.push(line),
    onGap: (start, end) => sender.resend(start, end),
    onLoss: () => received.push(LOSS),
  });
  return { inTransit, received, sender, receiver };
}

test('lines arrive once and in order when frames are dropped, repeated and reordered', () => {
  // Lines that are much shorter than a frame, about as long, and several frames long.
  const lengths = fc.array(fc.constantFrom(0, 5, 16_382, 16_383, 40_000), { maxLength: 12 });
  // Each fault picks a frame in transit, and delivers zero, one or two copies of it.
  const faults = fc.array(fc.tuple(fc.nat(), fc.constantFrom(0, 1, 2)), { maxLength: 30 });
  const property = fc.property(lengths, faults, (sizes, steps) => {
    const { inTransit, received, sender, receiver } = createPair();
    const lines = sizes.map((size, i) => i.toString(36) + 'x'.repeat(size));
    for (const line of lines) sender.write(line);
    sender.flush();
    for (const [index, copies] of steps) {
      const picked = inTransit.splice(index % inTransit.length, 1);
      for (const frame of picked) {
        for (let i = 0; i < copies; i++) receiver.receive(frame);
      }
    }
    for (let tick = 0; tick < 8; tick++) {
      sender.tick();
      receiver.tick();
      while (inTransit.length > 0) receiver.receive(inTransit.shift() as StreamFrame);
    }
    return received.join() === lines.join();
  });
  fc.assert(property);
});

test('a receiver reports a frame that never arrives, and continues with the next complete line', () => {
  const { inTransit, received, sender, receiver } = createPair();
  for (const line of ['first', 'x'.repeat(40_000), 'last']) sender.write(line);
  sender.flush();
  for (const frame of inTransit.splice(0)) {
    if (frame.seq !== 1) receiver.receive(frame);
  }
  expect(received).toEqual(['first']);
  let isWaiting = true;
  while (isWaiting) isWaiting = receiver.tick();
  expect(received).toEqual(['first', LOSS, 'last']);
});

test('the lines of one event loop iteration share a frame, which names the start of a new receiver', async () => {
  const { inTransit, sender } = createPair();
  sender.addReceiver('new');
  sender.write('a');
  sender.write('b');
  await new Promise(setImmediate);
  expect(inTransit.slice(1)).toMatchObject([{ seq: 0, text: 'a\nb\n', starts: { new: 0 } }]);
});

test('the requests of one tick share one copy of a frame', () => {
  const { inTransit, sender } = createPair();
  sender.write('a');
  sender.flush();
  inTransit.length = 0;
  sender.resend(0, 1);
  sender.resend(0, 1);
  expect(inTransit).toHaveLength(1);
  sender.tick();
  sender.resend(0, 1);
  expect(inTransit).toHaveLength(2);
});
