import { expect, test } from '@jest/globals';
import fc from '../../tools/properties.ts';
import { type Frame, FrameReader, FrameWriter } from '../../../src/integrations/socket-io/frames.ts';

const LOSS = '<loss>';

function write(lines: readonly string[]): Frame[] {
  const frames: Frame[] = [];
  const writer = new FrameWriter((frame) => frames.push(frame));
  for (const line of lines) writer.write(line);
  writer.flush();
  return frames;
}

function read(frames: readonly Frame[]): string[] {
  const lines: string[] = [];
  const reader = new FrameReader({ onLine: (line) => lines.push(line), onLoss: () => lines.push(LOSS) });
  for (const frame of frames) reader.read(frame);
  return lines;
}

test('lines of any length arrive whole', async () => {
  // Lines that are much shorter than a frame, about as long, and several frames long.
  const lengths = fc.array(fc.constantFrom(0, 5, 16_382, 16_383, 40_000), { maxLength: 12 });
  const property = fc.property(lengths, (sizes) => {
    const lines = sizes.map((size, i) => i.toString(36) + 'x'.repeat(size));
    return read(write(lines)).join() === lines.join();
  });
  await fc.assert(property, { numRuns: 100 });
});

test.each([
  ['reports a missing frame', [0, 2, 3], ['first', LOSS, 'last']],
  ['ignores a late frame', [0, 2, 1, 3], ['first', LOSS, 'last']],
  ['may start inside a line', [1, 2, 3], ['last']],
])('a reader %s, and continues with the next complete line', (_name, arrivals, expected) => {
  const frames = write(['first', 'x'.repeat(40_000), 'last']);
  expect(read(arrivals.map((seq) => frames[seq] as Frame))).toEqual(expected);
});

test('short lines share a frame', () => {
  expect(write(['a', 'b'])).toMatchObject([{ text: 'a\nb\n' }]);
});
