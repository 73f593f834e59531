/** The compliance suite of sinks. The test file of each sink calls `describeSink` with a harness. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type ConnectorDefinition, parseConnector } from '../../../../src/contract/connectors/definition.ts';
import {
  getConnector,
  resyncConnector,
  runConnector,
  verifyConnector,
} from '../../../../src/connectors/index.ts';
import { encodeExact, toRecordContent } from '../../../../src/connectors/exact-values.ts';
import { loadSink } from '../../../../src/connectors/load-sink.ts';
import type {
  RecordKey,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../../../src/contract/connectors/sink.ts';
import type { Json } from '../../../../src/contract/types/options.ts';
import { type Peer, RumeurError } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

/** An empty place in the target, such as a table or a stream, that only one test uses. */
export interface SinkTestTarget {
  /** The `to` field of a connector definition. */
  readonly to: object;
  /**
   * Reads the target without the sink. Returns the JSON value of each key, under `<bucket>:<key>`. For an
   * append-only target, it returns the state that a consumer derives from the messages.
   */
  read(): Promise<Map<string, unknown>>;
  /** The same target with a wrong credential that contains `WRONG_SECRET`. `describeSink` needs it. */
  readonly toWithWrongSecret?: object;
  /** A value of less than 1 MiB that this target rejects. */
  readonly rejectedValue?: Json;
  /** The longest key that the target accepts, if that is less than the source's limit. */
  readonly maxKeyBytes?: number;
}

/** Adapts a target to the suite. The test file starts and stops the server. */
export interface SinkHarness {
  createTarget(): Promise<SinkTestTarget>;
  /** Whether the sink commits records, checkpoint and fence together. */
  readonly storesCheckpoint: boolean;
  /** Whether the sink has `scan` and `compare`. */
  readonly canScan: boolean;
  /** Makes the target unavailable, runs `during`, and makes it available again with its data. */
  interrupt(during: () => Promise<void>): Promise<void>;
}

export const WRONG_SECRET = 'wr0ngs3cr3t0';

const listKeys = ({ maxKeyBytes = 1024 }: SinkTestTarget): string[] => [
  'a:b',
  'a.b',
  'a/b',
  'a b\r\n',
  '*',
  '>',
  '%2E',
  '$copyStarted',
  `'"\\`,
  'é😀',
  'é'.repeat(maxKeyBytes / 2),
];
const VALUES: Json[] = [null, false, 0, -1.5, '', 'delete', `'"\\\n😀`, [], [1, [null]], { a: { b: 'c' } }];

export const createRecord = (
  key: string,
  value: SinkRecord['value'],
  more: Partial<SinkRecord> = {},
): SinkRecord => {
  const json = value === undefined ? undefined : encodeExact(value);
  return { bucket: 'suite-a', key, ...toRecordContent(json), id: randomUUID(), version: 'v1', ...more };
};

/** Creates a record from JSON text, whose numbers may have any precision. */
export const createTextRecord = (key: string, json: string): SinkRecord =>
  createRecord(key, null, toRecordContent(json));

const toBatch = (checkpoint: string, ...records: SinkRecord[]): SinkBatch => ({ checkpoint, records });
const toName = ({ bucket, key }: RecordKey): string => `${bucket}:${key}`;
const toState = (records: readonly SinkRecord[]): Record<string, unknown> =>
  Object.fromEntries(records.map((record) => [toName(record), record.value]));

async function expectAccepted(sink: Sink, batch: SinkBatch): Promise<void> {
  const rejected = await sink.write(batch);
  expect(rejected ?? []).toEqual([]);
}

/** The source peer, and the target and sinks of the current test. */
export class SinkFixture {
  source!: Peer;
  target!: SinkTestTarget;
  /** Differs in each test, because a target may store one checkpoint for each connector. */
  connector = '';
  readonly #sinks: Sink[] = [];
  #stopRunner: (() => Promise<void>) | undefined;

  /** Registers the hooks of the enclosing `describe`. */
  constructor(harness: Pick<SinkHarness, 'createTarget'>) {
    const peers = new PeerFixture();
    beforeAll(async () => {
      const buckets = { 'suite-a': {}, 'suite-b': {} };
      this.source = await peers.open('suite', { buckets });
    });
    beforeEach(async () => {
      this.connector = `suite-${randomUUID().slice(0, 8)}`;
      this.target = await harness.createTarget();
    });
    afterEach(async () => {
      await this.#stopRunner?.();
      this.#stopRunner = undefined;
      for (const sink of this.#sinks.splice(0)) await sink.close?.();
    });
    afterAll(() => peers.close());
  }

  createSession(more: Partial<SinkSession> = {}): SinkSession {
    return {
      connector: this.connector,
      source: this.source,
      from: { bucket: 'suite-*', prefix: '' },
      readSecret: (path) => Promise.resolve(readFileSync(path, 'utf8').trim()),
      fence: { scope: 'one', token: 9 },
      isTakeover: false,
      timeoutMs: 30_000,
      hasSeveralBuckets: true,
      signal: new AbortController().signal,
      ...more,
    };
  }

  async open(
    more: Partial<SinkSession> = {},
    to = this.target.to,
  ): Promise<{ sink: Sink; checkpoint: string | undefined }> {
    const session = this.createSession(more);
    const definition = { from: session.from, to } as ConnectorDefinition;
    const sink = await loadSink(parseConnector(this.connector, definition));
    this.#sinks.push(sink);
    return { sink, checkpoint: await sink.open?.(session) };
  }

  /** Runs a connector from the bucket `suite-a` until the test ends. */
  run(more: object = {}): void {
    const definition = { from: { bucket: 'suite-a' }, to: this.target.to, ...more } as ConnectorDefinition;
    const stop = new AbortController();
    const running = runConnector(this.source, this.connector, definition, { signal: stop.signal });
    this.#stopRunner = async (): Promise<void> => {
      stop.abort();
      await running;
      await this.source.clear({ bucket: 'suite-a', all: true });
    };
  }

  async expectState(expected: Record<string, unknown>): Promise<void> {
    const state = await this.target.read();
    expect(Object.fromEntries(state)).toEqual(expected);
  }
}

export function describeSink(name: string, harness: SinkHarness): void {
  describe(`the ${name} sink`, () => {
    const fixture = new SinkFixture(harness);
    testWrites(fixture, harness);
    testFailures(fixture, harness);
    testDelivery(fixture, harness);
    if (harness.storesCheckpoint) testFencing(fixture);
    if (harness.canScan) testScans(fixture);
  });
}

function testWrites(fixture: SinkFixture, harness: SinkHarness): void {
  test('has the capabilities that its harness declares', async () => {
    const { sink } = await fixture.open();
    expect(sink.storesCheckpoint ?? false).toBe(harness.storesCheckpoint);
    expect('scan' in sink && 'compare' in sink).toBe(harness.canScan);
    // Without either method, a key that was deleted during a long outage would stay at the target.
    expect('scan' in sink || 'mark' in sink).toBe(true);
  });

  test('catches up with a healthy target', async () => {
    const { sink } = await fixture.open();
    await eventually('the sink is not behind', () => sink.isBehind !== true);
  });

  test('writes, replaces and deletes keys, and accepts a repeated or empty batch', async () => {
    const { sink } = await fixture.open();
    await sink.write(
      toBatch('1', createRecord('a', 1), createRecord('b', 2), createRecord('b', 3, { bucket: 'suite-b' })),
    );
    const batch = toBatch(
      '2',
      createRecord('a', 4),
      createRecord('b', undefined),
      createRecord('absent', undefined, { version: '' }),
    );
    for (const next of [batch, batch, toBatch('3')]) await expectAccepted(sink, next);
    await fixture.expectState({ 'suite-a:a': 4, 'suite-b:b': 3 });
  });

  test('preserves unusual keys and every type of JSON value', async () => {
    const { sink } = await fixture.open();
    const records = [
      ...listKeys(fixture.target).map((key, i) => createRecord(key, i)),
      ...VALUES.map((value, i) => createRecord(`value${i}`, value)),
    ];
    await expectAccepted(sink, toBatch('1', ...records));
    await fixture.expectState(toState(records));
  });
}

function testFailures(fixture: SinkFixture, harness: SinkHarness): void {
  test('stores or rejects each difficult record, and never skips one', async () => {
    const { sink } = await fixture.open();
    const { rejectedValue } = fixture.target;
    const good = createRecord('good', 1);
    const bad = rejectedValue === undefined ? [] : [createRecord('bad', rejectedValue)];
    const records = [createRecord('nul', 'a\0b'), ...bad, good, createRecord('a\0b', 2)];
    const rejected = (await sink.write(toBatch('1', ...records))) ?? [];
    for (const { error } of rejected) {
      expect(error).toMatchObject({ code: 'RECORD_REJECTED', hint: expect.any(String) });
    }
    const rejectedKeys = rejected.map(({ record }) => record.key);
    const rest = records.filter(({ key }) => !rejectedKeys.includes(key));
    expect(rest).toContain(good);
    expect(rest.map(({ key }) => key)).not.toContain('bad');
    if (rejected.length > 0 && harness.storesCheckpoint) {
      await fixture.expectState({});
      expect((await fixture.open()).checkpoint).toBeUndefined();
    }
    if (rejected.length > 0) {
      const reopened = await fixture.open();
      await expectAccepted(reopened.sink, toBatch('1', ...rest));
    }
    await fixture.expectState(toState(rest));
  });

  test('reports a wrong credential with a hint, and does not reveal it', async () => {
    const to = fixture.target.toWithWrongSecret;
    expect(to).toBeDefined();
    const openAndWrite = async (): Promise<unknown> => {
      const { sink } = await fixture.open({}, to);
      return sink.write(toBatch('1', createRecord('a', 1)));
    };
    const error = await openAndWrite().catch((thrown: unknown) => thrown);
    expect(error).toMatchObject({ code: 'TARGET_INVALID', hint: expect.any(String) });
    const body = (error as RumeurError).toBody();
    expect(JSON.stringify(body)).not.toContain(WRONG_SECRET);
  });

  test('fails while the target is down, and works after it is opened again', async () => {
    const { sink } = await fixture.open();
    await sink.write(toBatch('1', createRecord('a', 1)));
    const batch = toBatch('2', createRecord('b', 2));
    await harness.interrupt(() => expect(sink.write(batch)).rejects.toBeInstanceOf(RumeurError));
    await eventually('the sink delivers the batch', async () => {
      await sink.close?.();
      await sink.open?.(fixture.createSession());
      await expectAccepted(sink, batch);
      return true;
    });
    await fixture.expectState({ 'suite-a:a': 1, 'suite-a:b': 2 });
  }, 90_000);
}

function testDelivery(fixture: SinkFixture, harness: SinkHarness): void {
  test('follows the source through a runner, across a restart and a resync', async () => {
    const { source, connector, target } = fixture;
    const a = source.bucket('suite-a');
    const b = source.bucket('suite-b');
    const definition = { from: { bucket: 'suite-*' }, to: target.to } as ConnectorDefinition;
    const waitForState = (state: Record<string, unknown>): Promise<unknown> =>
      eventually('the target equals the source', () => fixture.expectState(state).then(() => true), {
        everyMs: 50,
      });
    const whileRunning = async (work: () => Promise<unknown>): Promise<void> => {
      const stop = new AbortController();
      const running = runConnector(source, connector, definition, { signal: stop.signal });
      await work().finally(() => {
        stop.abort();
        return running;
      });
    };
    await Promise.all([a.set('kept', 1), a.set('deleted', 2), b.set('expired', 3)]);
    await whileRunning(() => waitForState({ 'suite-a:kept': 1, 'suite-a:deleted': 2, 'suite-b:expired': 3 }));

    await Promise.all([a.delete('deleted'), b.set('expired', 4, { ttlMs: 1 }), b.set('new', 5)]);
    await whileRunning(async () => {
      await waitForState({ 'suite-a:kept': 1, 'suite-b:new': 5 });
      const requestedAt = Date.now();
      await resyncConnector(source, connector);
      await eventually('the runner has copied again', async () => {
        const { copies, state, updatedAt } = await getConnector(source, connector);
        const isRecent = updatedAt > requestedAt;
        return isRecent && copies >= 2 && state === 'streaming';
      });
      await a.set('last', 6);
      await waitForState({ 'suite-a:kept': 1, 'suite-b:new': 5, 'suite-a:last': 6 });
    });
    if (harness.canScan) {
      expect(await verifyConnector(source, connector, definition)).toMatchObject({ differenceCount: 0 });
    }
  }, 90_000);
}

function testFencing(fixture: SinkFixture): void {
  const fenced = { code: 'CONNECTOR_FENCED' };

  test('returns the last checkpoint to a newer runner, and refuses the former one', async () => {
    const former = await fixture.open();
    expect(former.checkpoint).toBeUndefined();
    await former.sink.write(toBatch('1', createRecord('a', 1)));
    await former.sink.write(toBatch('2'));
    const fence = { scope: 'one', token: 10 };
    expect((await fixture.open({ fence })).checkpoint).toBe('2');
    const lateBatch = toBatch('3', createRecord('a', 0));
    await expect(former.sink.write(lateBatch)).rejects.toMatchObject(fenced);
    await expect(fixture.open()).rejects.toMatchObject(fenced);
    await fixture.expectState({ 'suite-a:a': 1 });
    expect((await fixture.open({ fence })).checkpoint).toBe('2');
  });

  test('refuses a delayed batch from an earlier connection of the same runner', async () => {
    const earlier = await fixture.open();
    const later = await fixture.open();
    await later.sink.write(toBatch('2', createRecord('a', 2)));
    const delayedBatch = toBatch('1', createRecord('a', 1));
    await expect(earlier.sink.write(delayedBatch)).rejects.toBeInstanceOf(RumeurError);
    await fixture.expectState({ 'suite-a:a': 2 });
  });

  test('refuses another cluster, unless it takes the target over', async () => {
    const { sink } = await fixture.open();
    await sink.write(toBatch('1'));
    await expect(fixture.open({ fence: { scope: 'two', token: 99 } })).rejects.toMatchObject(fenced);
    const next = await fixture.open({ fence: { scope: 'two', token: 1 }, isTakeover: true });
    expect(next.checkpoint).toBeUndefined();
    await next.sink.write(toBatch('1', createRecord('a', 1)));
    const lateBatch = toBatch('2', createRecord('a', 0));
    await expect(sink.write(lateBatch)).rejects.toMatchObject(fenced);
    await fixture.expectState({ 'suite-a:a': 1 });
  });
}

function testScans(fixture: SinkFixture): void {
  test('lists every key over several pages, without disturbing the runner', async () => {
    const { sink } = await fixture.open();
    const many = Array.from({ length: 2500 }, (_, i) => createRecord(`k${i}`, i, { bucket: 'suite-b' }));
    const records = [...listKeys(fixture.target).map((key) => createRecord(key, 1)), ...many];
    const size = sink.maxBatchRecords ?? 1000;
    for (let i = 0; i < records.length; i += size) {
      await sink.write(toBatch('1', ...records.slice(i, i + size)));
    }
    const reader = await fixture.open({ fence: undefined });
    const names = new Set<string>();
    const pages = reader.sink.scan?.() ?? [];
    for await (const page of pages) {
      for (const key of page) names.add(toName(key));
    }
    expect([...names].sort()).toEqual(records.map(toName).sort());
    await sink.write(toBatch('2'));
  });

  test('finds the records that are missing or different', async () => {
    const { sink } = await fixture.open();
    const expiresAt = Date.now() + 3_600_000;
    const equal = [
      ...VALUES.map((value, i) => createRecord(`value${i}`, value)),
      createTextRecord('long', '[9007199254740993,\n 0.12345678901234567890123, 1e400]'),
      createRecord('binary', Uint8Array.of(0, 255, 34)),
      createRecord('expiring', 1, { expiresAt }),
    ];
    const stored = [
      createRecord('value', { a: 1 }),
      createRecord('bytes', Uint8Array.of(255)),
      createRecord('expiry', 1),
      createTextRecord('rounded', '9007199254740992'),
    ];
    await sink.write(toBatch('1', ...equal, ...stored));
    const different = [
      createRecord('value', { a: 2 }),
      createRecord('bytes', Uint8Array.of(254)),
      createRecord('expiry', 1, { expiresAt }),
      createRecord('missing', 1),
      createTextRecord('rounded', '9007199254740993'),
    ];
    const found = (await sink.compare?.([...equal, ...different])) ?? [];
    const isMissingByKey = Object.fromEntries(found.map(({ record, isMissing }) => [record.key, isMissing]));
    expect(isMissingByKey).toEqual({
      value: false,
      bytes: false,
      expiry: false,
      rounded: false,
      missing: true,
    });
  });
}
