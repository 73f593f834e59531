import { describe, expect, test } from '@jest/globals';
import { Buffer } from 'node:buffer';
import { DEFAULT_BUCKET, type WriterId } from '../../../../src/model/base/ids.ts';
import { sealEntry } from '../../../../src/model/entry.ts';
import { type EntryMeta, MAX_META_LENGTH, MAX_PINS } from '../../../../src/model/entry-metadata.ts';
import { createStamp } from '../../../../src/model/timestamp.ts';
import { validateFrame } from '../../../../src/protocol/frame/validate.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { forge } from './forge.ts';

const METADATA_FLAG = 2;
const writerId = 'o'.repeat(21) as WriterId;

function frameWith(...metas: (EntryMeta | undefined)[]): Frame {
  const entries = metas.map((meta, i) =>
    sealEntry({ writerId, seq: i + 1, stamp: createStamp(1, i), key: `k${i}`, value: '1', meta }),
  );
  return Frame.of(DEFAULT_BUCKET, entries);
}

function receive(bytes: Uint8Array): Frame {
  const frame = Frame.open(bytes);
  validateFrame(frame);
  return frame;
}

/** Builds a frame with two writes and the given metadata section. */
function forgeWith(text: string, length = Buffer.byteLength(text)): Buffer {
  const prefix = Buffer.alloc(4);
  prefix.writeUInt32LE(length);
  return forge({ flags: METADATA_FLAG, contexts: Buffer.concat([prefix, Buffer.from(text)]) });
}

describe('entry metadata in a frame', () => {
  test('reaches the receiver unchanged', () => {
    const cached = { expiresAt: 5, tags: ['été', 'user:7'] };
    const metas = [undefined, cached, { ...cached }, undefined, undefined, { tags: ['a'] }];
    const received = receive(frameWith(...metas).bytes);
    expect(received.entries.map(({ meta }) => meta)).toEqual(metas);
  });

  test('keeps unknown fields when a peer builds a new frame from the entries', () => {
    const meta = { expiresAt: 5, later: { version: [6] } };
    const { entries } = receive(frameWith(undefined, meta).bytes);
    const forwarded = receive(Frame.of(DEFAULT_BUCKET, entries.slice(1)).bytes);
    expect(forwarded.meta(0)).toEqual(meta);
  });

  test('costs two bytes for a write that repeats the metadata of the previous one', () => {
    const meta = { expiresAt: 1_700_000_000_000, tags: ['user:7'] };
    const overhead = (count: number): number => {
      const withMeta = frameWith(...Array.from({ length: count }, () => meta));
      const withoutMeta = frameWith(...Array.from({ length: count }, () => undefined));
      return withMeta.length - withoutMeta.length;
    };
    expect(overhead(101) - overhead(1)).toBe(200);
  });

  test('carries the deleted totals of a counter', () => {
    const meta: EntryMeta = {
      deletedTotals: [
        [writerId, 1, -5],
        [writerId, 2, 0, 9],
      ],
      pinnedTo: [[writerId, 3]],
    };
    expect(receive(frameWith(meta).bytes).meta(0)).toEqual(meta);
  });

  test.each<[string, object]>([
    ['totals that are not a list', { deletedTotals: {} }],
    ['a total that is not a list', { deletedTotals: [null] }],
    ['a wrong writer id', { deletedTotals: [['x', 1, 1]] }],
    ['the sequence number 0', { deletedTotals: [[writerId, 0, 1]] }],
    ['a fractional total', { deletedTotals: [[writerId, 1, 0.5]] }],
    ['a wrong expiry', { deletedTotals: [[writerId, 1, 1, 'soon']] }],
    ['an extra item', { deletedTotals: [[writerId, 1, 1, 1, 1]] }],
    ['too many totals', { deletedTotals: Array(600).fill([writerId, 1, 1]) }],
    ['an incomplete pin', { pinnedTo: [[writerId]] }],
    ['too many pins', { pinnedTo: Array(MAX_PINS + 1).fill([writerId, 1]) }],
  ])('is rejected if the delete of a counter has %s', (_name, meta) => {
    expect(() => receive(frameWith(meta).bytes)).toThrow('invalid metadata');
  });

  test.each([
    ['that is not JSON', forgeWith('[{'), 'not a JSON array'],
    ['that is not a list', forgeWith('{}'), 'not a JSON array'],
    ['for too few writes', forgeWith('[null]'), 'the wrong number of writes'],
    ['that is not an object', forgeWith('[7,null]'), 'invalid metadata'],
    ['with a wrong expiry', forgeWith('[{"expiresAt":"soon"},null]'), 'invalid metadata'],
    ['with wrong tags', forgeWith('[{"tags":[1]},null]'), 'invalid metadata'],
    ['that is too long', forgeWith(`[{"x":"${'x'.repeat(MAX_META_LENGTH)}"},null]`), 'invalid metadata'],
    ['that is nested too deeply', forgeWith(`[{"x":${'['.repeat(1e5)}${']'.repeat(1e5)}},0]`), 'invalid'],
    ['that the checksum does not cover', forgeWith('[{"tags":["a"]},null]'), 'a wrong checksum'],
    ['that reaches into the values', forgeWith('[null,null]', 1000), 'an invalid layout'],
    [
      'that is announced but missing',
      forge({ flags: METADATA_FLAG, values: [null, null] }),
      'an invalid layout',
    ],
  ])('is rejected for metadata %s', (_, bytes, reason) => {
    expect(() => receive(bytes)).toThrow(reason);
  });
});
