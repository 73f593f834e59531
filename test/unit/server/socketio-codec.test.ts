import { describe, expect, jest, test } from '@jest/globals';
import { processHeap } from '../../../src/runtime/js-heap.ts';
import { Decoder, Encoder, type Packet, PacketType } from 'socket.io-parser';
import { Attachments, ClientDecoder, ClientEncoder } from '../../../src/server/socketio/codec.ts';
import { stringifyExactly } from '../../../src/contract/long-integer.ts';
import { JsonText, renderJson } from '../../../src/contract/value-codec.ts';

const packet = (data: unknown, more: Partial<Packet> = {}): Packet => ({
  type: PacketType.EVENT,
  nsp: '/',
  data,
  ...more,
});

function decode(...frames: unknown[]): Packet[] {
  const decoder = new ClientDecoder();
  const packets: Packet[] = [];
  decoder.on('decoded', (decoded: Packet) => packets.push(decoded));
  for (const frame of frames) decoder.add(frame);
  return packets;
}

const deepText = '['.repeat(50_000) + ']'.repeat(50_000);

describe('ClientEncoder', () => {
  test.each<[string, Packet]>([
    ['an event', packet(['failed', { event: 'get', error: { code: 'KEY_INVALID', hint: undefined } }])],
    ['an ack', packet([{ ok: true, value: null, found: false }], { type: PacketType.ACK, id: 7 })],
    ['an event of another namespace', packet(['a', 1], { nsp: '/other', id: 0 })],
    ['a connect', packet({ sid: 'x' }, { type: PacketType.CONNECT })],
    ['a connect error', packet({ message: 'no', data: {} }, { type: PacketType.CONNECT_ERROR })],
    ['a disconnect', { type: PacketType.DISCONNECT, nsp: '/' }],
  ])('writes %s as the default parser does', (_what, sent) => {
    expect(new ClientEncoder().encode({ ...sent })).toEqual(new Encoder().encode({ ...sent }));
  });

  test('sends stored JSON text unchanged', () => {
    const body = { value: new JsonText('1.10'), rows: [{ value: new JsonText('{"__proto__":1}') }] };
    expect(new ClientEncoder().encode(packet(['change', body]))).toEqual([
      '2["change",{"value":1.10,"rows":[{"value":{"__proto__":1}}]}]',
    ]);
  });

  test('encodes deep nesting that overflows the stack of the default parser', () => {
    const parsed = packet(['change', JSON.parse(deepText) as unknown]);
    expect(() => void new Encoder().encode(parsed)).toThrow(RangeError);
    const asText = packet(['change', new JsonText(deepText)]);
    expect(new ClientEncoder().encode(asText)).toEqual([`2["change",${deepText}]`]);
  });

  test('renderJson omits undefined fields and escapes special characters', () => {
    expect(renderJson({ a: undefined, 'b"': '\ud800', c: [null, true] })).toBe(
      '{"b\\"":"\\ud800","c":[null,true]}',
    );
  });
});

describe('ClientDecoder', () => {
  test('reads plain packets as the default parser does', () => {
    const frames = [
      '212["get","a"]',
      '2["get"]',
      '31[1]',
      '0{"token":1}',
      '1',
      '2/other,3["a",{"__proto__":1}]',
    ];
    const expected: Packet[] = [];
    const reference = new Decoder();
    reference.on('decoded', (decoded: Packet) => expected.push(decoded));
    for (const frame of frames) reference.add(frame);
    expect(decode(...frames)).toEqual(expected);
  });

  test('drops any number of misplaced attachments, and reports their count', () => {
    const bytes = Buffer.from('x');
    const frames = [
      '512-3["set",[{"_placeholder":true,"num":0}]]',
      ...Array<Buffer>(12).fill(bytes),
      '2["get","a"]',
    ];
    expect(() => new Decoder().add(frames[0])).toThrow('too many attachments');
    expect(decode(...frames)).toMatchObject([
      { type: PacketType.EVENT, id: 3, data: ['set', new Attachments(12)] },
      { type: PacketType.EVENT, data: ['get', 'a'] },
    ]);
  });

  test('decodes deep nesting with an attachment, which the default parser refuses', () => {
    const frame = `51-["set",[{"_placeholder":true,"num":0},${deepText}]]`;
    const reference = new Decoder();
    reference.add(frame);
    expect(() => reference.add(Buffer.from('x'))).toThrow('nesting depth');
    expect(decode(frame, Buffer.from('x'))).toMatchObject([{ data: ['set', new Attachments(1)] }]);
  });

  test.each<[string, unknown[]]>([
    ['an unannounced attachment', [Buffer.from('x')]],
    ['one attachment too many', ['51-["set"]', Buffer.from('x'), Buffer.from('x')]],
    ['a packet in place of an attachment', ['52-["set"]', Buffer.from('x'), '2["get"]']],
    ['a binary packet without attachments', ['50-["set"]']],
    ['a missing attachment count', ['5-["set"]']],
    ['a huge attachment count', [`5${'9'.repeat(400)}-["set"]`]],
    ['invalid JSON', ['2["set"']],
    ['an event without a payload', ['2']],
    ['too many arguments', [`2["get"${',0'.repeat(100)}]`]],
    ['an unknown type', ['8']],
  ])('throws on %s', (_what, frames) => {
    expect(() => decode(...frames)).toThrow();
  });
});

describe('long integers in an event', () => {
  const ID = '9007199254740993';

  test.each([
    `["set","k",${ID}]`,
    `["set","k",{"${ID}":[-${ID},"\\",${ID}","\\\\",${ID}]}]`,
    '["set","k",[9007199254740992,0.30000000000000004,1e+21]]',
  ])('keep their digits, also in the JSON of a held call: %s', (text) => {
    const held = JSON.stringify(decode(`21${text}`)[0]?.data);
    expect(stringifyExactly(JSON.parse(held))).toBe(text);
  });

  test('keep their digits beside an attachment', () => {
    const frame = `51-["setMany",[["a",${ID}],["b",{"_placeholder":true,"num":0}]]]`;
    expect(stringifyExactly(decode(frame, Uint8Array.of(1))[0]?.data)).toContain(`["a",${ID}]`);
  });

  test('do not include the parts of a fraction', () => {
    const text = `["set","k",[${ID}.5,0.${ID},${ID}e2,1e-${ID}]]`;
    expect(decode(`2${text}`)[0]?.data).toEqual(JSON.parse(text));
  });

  test('do not make invalid JSON valid', () => {
    expect(() => decode(`2["set","k",0${ID}]`)).toThrow('invalid payload');
  });

  test('do not overflow the stack in a deep value', () => {
    expect(decode(`2["set",${ID},${deepText}]`)).toHaveLength(1);
  });
});

test('a small call is not refused for a large one that has arrived with it', () => {
  const decoder = new ClientDecoder();
  const events: unknown[][] = [];
  decoder.on('decoded', ({ data }: { data: unknown[] }) => events.push(data));
  decoder.add(`2["set","wide",[${'{},'.repeat(30_000)}{}]]`);
  using _full = jest.spyOn(processHeap, 'readUsedBytes').mockReturnValue(processHeap.maxBytes);
  decoder.add('2["delete","wide"]');
  decoder.add(`2["set","wider",[${'{},'.repeat(100)}{}]]`);
  expect(events.slice(1)).toMatchObject([
    ['delete', 'wide'],
    ['set', { code: 'OVERLOADED' }],
  ]);
});
