import { describe, expect, jest, test } from '@jest/globals';
import { CallPipeline } from '../../../cli/bulk-load/call-pipeline.ts';
import { createImportPipeline, ImportWriter } from '../../../cli/import-export/import-writer.ts';
import { BulkLoader } from '../../../cli/bulk-load/bulk-loader.ts';
import type { ImportRecord } from '../../../cli/import-export/record-format.ts';
import { RumeurError, type ErrorCode } from '../../../src/model/base/errors.ts';

const entry = (number: number, key = `k${number}`, value = String(number)): ImportRecord => ({
  number,
  key,
  value,
});

/** A writer that stores records immediately and in order, unless a failure is injected. */
class FakeWriter extends ImportWriter {
  readonly data = new Map<string, ImportRecord['value']>();
  readonly batches: number[] = [];
  /** Keys that the writer rejects with the given error code, whether they are sent alone or in a batch. */
  readonly refused = new Map<string, ErrorCode>();
  /** Errors with which the next batches fail, one per batch, regardless of their content. */
  readonly nextFailures: (ErrorCode | undefined)[] = [];
  inFlight = 0;
  maxInFlight = 0;

  constructor() {
    super({} as never, 'default', 'lww');
  }

  override async write(entries: readonly ImportRecord[]): Promise<void> {
    this.inFlight++;
    this.maxInFlight = Math.max(this.maxInFlight, this.inFlight);
    const refusal = entries.map(({ key }) => this.refused.get(key)).find((code) => code !== undefined);
    const failure = this.nextFailures.shift() ?? refusal;
    if (failure === undefined) {
      this.batches.push(entries.length);
      for (const { key, value } of entries) this.data.set(key, value);
    }
    await new Promise(setImmediate);
    this.inFlight--;
    if (failure !== undefined) throw new RumeurError(failure, 'refused');
  }
}

function createLoader(writer: FakeWriter, pipeline = createImportPipeline(5000)) {
  const rejectedNumbers: number[] = [];
  const loader = new BulkLoader<ImportRecord>(pipeline, writer, ({ number }) => rejectedNumbers.push(number));
  const finish = async (): Promise<void> => {
    await loader.flush();
    await pipeline.drain();
  };
  return { loader, finish, rejectedNumbers };
}

describe('BulkLoader', () => {
  test('writes all records in pipelined batches of at most 1,000', async () => {
    const writer = new FakeWriter();
    const { loader, finish } = createLoader(writer);
    for (let i = 0; i < 10_500; i++) await loader.add([entry(i)]);
    await finish();
    expect(writer.data.size).toBe(10_500);
    expect(Math.max(...writer.batches)).toBe(1000);
    expect(writer.maxInFlight).toBeGreaterThan(1);
    expect(writer.maxInFlight).toBeLessThanOrEqual(4);
    expect(loader.written).toBe(10_500);
  });

  test('sends smaller batches for large values', async () => {
    const writer = new FakeWriter();
    const { loader, finish } = createLoader(writer);
    const largeValue = JSON.stringify('x'.repeat(100_000));
    for (let i = 0; i < 10; i++) await loader.add([entry(i, `k${i}`, largeValue)]);
    await finish();
    expect(writer.batches).toEqual([2, 2, 2, 2, 2]);
  });

  test('reports the invalid record of a rejected batch and writes the others', async () => {
    const writer = new FakeWriter();
    writer.refused.set('k5', 'KEY_INVALID').set('k1500', 'TOO_LARGE');
    const { loader, finish, rejectedNumbers } = createLoader(writer);
    for (let i = 0; i < 3000; i++) await loader.add([entry(i)]);
    await finish();
    expect(rejectedNumbers.sort((a, b) => a - b)).toEqual([5, 1500]);
    expect(writer.data.size).toBe(2998);
    expect(loader.written).toBe(2998);
  });

  test.each([
    ['a busy peer', 'OVERLOADED'],
    ['a peer with a failed disk', 'DISK_FAILED'],
  ] as const)('retries on %s, and never overwrites a newer value with an older one', async (_name, code) => {
    const writer = new FakeWriter();
    writer.nextFailures.push(code);
    const { loader, finish } = createLoader(writer);
    for (let i = 0; i < 1000; i++) await loader.add([entry(i, `k${i}`, '"old"')]);
    for (let i = 0; i < 1000; i++) await loader.add([entry(1000 + i, `k${i + 500}`, '"new"')]);
    await finish();
    expect(writer.data.get('k499')).toBe('"old"');
    expect(writer.data.get('k500')).toBe('"new"');
    expect(writer.data.size).toBe(1500);
  });

  test('aborts the transfer on any other error', async () => {
    const writer = new FakeWriter();
    writer.nextFailures.push(undefined, 'READ_ONLY');
    const { loader, finish } = createLoader(writer);
    const loadAll = async (): Promise<void> => {
      for (let i = 0; i < 100_000; i++) await loader.add([entry(i)]);
      await finish();
    };
    await expect(loadAll()).rejects.toMatchObject({ code: 'READ_ONLY' });
    expect(loader.written).toBeGreaterThanOrEqual(1000);
    expect(writer.batches.length).toBeLessThan(10);
  });
});

test('a retry keeps a valid record if the peer rejects a later record with the same key', async () => {
  class StrictWriter extends FakeWriter {
    override async write(records: readonly ImportRecord[]): Promise<void> {
      if (records.some(({ value }) => value === '"large"')) {
        throw new RumeurError('TOO_LARGE', 'refused');
      }
      await super.write(records);
    }
  }
  const writer = new StrictWriter();
  writer.nextFailures.push('OVERLOADED');
  const { loader, finish, rejectedNumbers } = createLoader(writer);
  for (let i = 0; i < 1000; i++) await loader.add([entry(i)]);
  await loader.add([entry(1000, 'k5', '"large"')]);
  await finish();
  expect(rejectedNumbers).toEqual([1000]);
  expect(writer.data.get('k5')).toBe('5');
});

test('retries a failed batch in full before a later batch with the same key', async () => {
  const writer = new FakeWriter();
  writer.nextFailures.push('OVERLOADED');
  const { loader, finish } = createLoader(writer);
  for (let i = 0; i < 1001; i++) await loader.add([entry(i, 'set')]);
  await finish();
  expect(writer.batches).toEqual([1000, 1]);
});

test.each<[code: ErrorCode, isRetriedByImport: boolean, isRetriedByRestore: boolean]>([
  ['KEY_LOCKED', true, true],
  ['NOT_LEADER', true, true],
  ['CATCHING_UP', true, true],
  ['RATE_LIMITED', true, true],
  ['BUCKET_UNAVAILABLE', true, true],
  ['DISK_FULL', true, false],
  ['TIMEOUT', false, true],
  ['OUTCOME_UNKNOWN', false, true],
  ['PRECONDITION_FAILED', false, true],
  ['PEER_UNREACHABLE', false, false],
])('after %s, an import retries: %s, and a restore retries: %s', async (code, byImport, byRestore) => {
  async function isRetried({ comparesWithStore }: { comparesWithStore: boolean }): Promise<boolean> {
    const writer = new FakeWriter();
    writer.nextFailures.push(code);
    const pipeline = new CallPipeline({ maxCalls: 4, retryTimeoutMs: 5000, comparesWithStore });
    const { loader, finish } = createLoader(writer, pipeline);
    await loader.add([entry(1)]);
    await finish().catch(() => undefined);
    return loader.written === 1;
  }
  expect(await isRetried({ comparesWithStore: false })).toBe(byImport);
  expect(await isRetried({ comparesWithStore: true })).toBe(byRestore);
});

test.each([
  [2_000, 1_600, 1],
  [10_000, 5_010, 2],
])('a limit of %i ms has room for waits of %i ms for a leader: %i', async (retryTimeoutMs, waitMs, count) => {
  let attempts = 0;
  const clock = jest.spyOn(performance, 'now').mockImplementation(() => attempts * waitMs);
  const pipeline = new CallPipeline({ maxCalls: 4, retryTimeoutMs, comparesWithStore: false });
  const call = pipeline.withRetries(() => {
    attempts++;
    return Promise.reject(new RumeurError('NOT_LEADER', 'no leader'));
  });
  await expect(call.finally(() => clock.mockRestore())).rejects.toMatchObject({ code: 'NOT_LEADER' });
  expect(attempts).toBe(count);
});
