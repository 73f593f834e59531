import { expect, test } from '@jest/globals';
import { decodeExact, encodeExact } from '../../../src/connectors/exact-values.ts';
import { type ConnectorTransform, listDeadLetters, retryDeadLetters } from '../../../src/connectors/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { MemoryTarget } from './memory-target.ts';
import { SinkFixture } from './sinks/sink.suite.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const LONG_NUMBERS = '[9007199254740993,-0.12345678901234567890123,1e400,1e-400,"9007199254740993"]';
const ODD_PROPERTIES = String.raw`"__proto__":{"isLosslessNumber":true,"value":"1"},"s":"\ud800\u0000$&"`;
const SOURCE = `{"long":${LONG_NUMBERS},${ODD_PROPERTIES},"price": 1.10}`;

const fixture = new SinkFixture({
  createTarget: () =>
    Promise.resolve({ to: { type: 'rumeur', bucket: 'suite-b' }, read: () => Promise.resolve(new Map()) }),
});

/** The test uses HTTP, which shares no conversion with the connector. */
const toUrl = (bucket: string): string => `${fixture.source.url}/key/${fixture.connector}?bucket=${bucket}`;

async function writeSource(): Promise<void> {
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(toUrl('suite-a'), { method: 'PUT', headers, body: SOURCE });
  expect(response.ok).toBe(true);
}

const waitForDeadLetter = () =>
  eventually('a dead letter', async () => (await listDeadLetters(fixture.source, fixture.connector))[0]);

test.each<[string, ConnectorTransform | undefined, string]>([
  ['no transform', undefined, SOURCE],
  ['a filter', (record) => record, SOURCE],
  [
    'a new value',
    ({ value }) => ({ value: [value] }),
    `[{"long":${LONG_NUMBERS},${ODD_PROPERTIES},"price":1.1}]`,
  ],
  [
    'a change in place',
    ({ value }) => ({ value: Object.assign(value as object, { price: 2 }) }),
    `{"long":${LONG_NUMBERS},${ODD_PROPERTIES},"price":2}`,
  ],
])('a value stays exact with %s', async (_, transform, expected) => {
  await writeSource();
  fixture.run({ transform });
  await eventually('the copy exists', () => fixture.source.has(fixture.connector, { bucket: 'suite-b' }));
  const response = await fetch(toUrl('suite-b'));
  expect(await response.text()).toContain(expected);
});

test('a sink of the user receives the exact text when a dead letter is retried', async () => {
  const target = new MemoryTarget();
  target.rejects = () => true;
  await writeSource();
  fixture.run({ to: target.createSink() });
  await waitForDeadLetter();
  target.rejects = () => false;
  await retryDeadLetters(fixture.source, fixture.connector);
  const record = await eventually('the record arrives', () => target.written.find(({ json }) => json));
  expect(record?.json).toBe(SOURCE);
});

test('a bucket of the same peer applies its limits to the text', async () => {
  await writeSource();
  fixture.run({ transform: () => ({ value: 'x'.repeat(2 ** 23) }) });
  const deadLetter = await waitForDeadLetter();
  expect(deadLetter?.error.code).toBe('RECORD_REJECTED');
});

test.each([0.1 + 0.2, 2 ** 53, 1e20, 1e21, Number.MAX_VALUE, Number.MIN_VALUE])(
  '%d stays a plain number',
  (number) => {
    expect(decodeExact(JSON.stringify(number))).toBe(number);
  },
);

test.each(['1.0000000000000000000', '-0.0000000000000000e999', '0.000000000000000000012', '10E+099'])(
  'the long spelling %s stays a plain number',
  (text) => {
    expect(decodeExact(text)).toBe(Number(text));
  },
);

test('the last of two equal names keeps its own digits', () => {
  const value = decodeExact('{"id":9007199254740992,"id":9007199254740993}');
  expect(encodeExact(value)).toBe('{"id":9007199254740993}');
});

test('a long fraction converts to the nearest number, unless that is out of range', () => {
  expect(Number(decodeExact('0.10000000000000000001'))).toBe(0.1);
  expect(() => Number(decodeExact('1e400'))).toThrow('1e400');
  expect(() => Number(decodeExact('1e-400'))).toThrow('1e-400');
});

test('a long number is not rounded by accident', () => {
  const id = decodeExact('9007199254740993');
  expect(encodeExact(id)).toBe('9007199254740993');
  expect(JSON.stringify(id)).toBe('"9007199254740993"');
  expect(() => (id as number) + 1).toThrow('BigInt');
  expect(() => structuredClone(id)).toThrow();
});
