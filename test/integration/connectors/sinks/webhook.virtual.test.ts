import { afterAll, describe, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseConnector } from '../../../../src/contract/connectors/definition.ts';
import { getConnector, listDeadLetters } from '../../../../src/connectors/index.ts';
import { loadSink } from '../../../../src/connectors/load-sink.ts';
import type { Sink, SinkBatch, SinkSession } from '../../../../src/contract/connectors/sink.ts';
import type { RumeurError } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';
import { createRecord, createTextRecord, describeSink, SinkFixture, WRONG_SECRET } from './sink.suite.ts';
import { toWebhookSecret, WebhookReceiver } from './webhook-receiver.ts';
import { useVirtualTime } from '../../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const SECRET = toWebhookSecret('right');
const folder = mkdtempSync(join(tmpdir(), 'rumeur-webhook-'));
const receivers: WebhookReceiver[] = [];
let files = 0;

afterAll(async () => {
  await Promise.all(receivers.map((receiver) => receiver.stop()));
  rmSync(folder, { recursive: true });
});

function writeSecret(text: string): string {
  files++;
  const path = join(folder, `secret${files}`);
  writeFileSync(path, `${text}\n`);
  return path;
}

async function startReceiver() {
  const receiver = new WebhookReceiver(SECRET);
  receivers.push(receiver);
  await receiver.start();
  return { receiver, to: { type: 'webhook', url: receiver.url, secretFile: writeSecret(SECRET) } as const };
}

describeSink('webhook', {
  storesCheckpoint: false,
  canScan: false,
  async createTarget() {
    const { receiver, to } = await startReceiver();
    receiver.respond = ({ data }) => (data.value === 'unacceptable' ? 422 : 204);
    return {
      to,
      read: () => Promise.resolve(receiver.read()),
      toWithWrongSecret: { ...to, secretFile: writeSecret(`whsec_${WRONG_SECRET.repeat(4)}`) },
      rejectedValue: 'unacceptable',
    };
  },
  async interrupt(during) {
    await Promise.all(receivers.map((receiver) => receiver.stop()));
    await during().finally(() => Promise.all(receivers.map((receiver) => receiver.start())));
  },
});

describe('the requests of the webhook sink', () => {
  const createSession = (token = 1): SinkSession =>
    ({
      connector: 'hook',
      timeoutMs: 30_000,
      fence: { scope: 'scope', token },
      signal: new AbortController().signal,
      readSecret: (path: string) => Promise.resolve(readFileSync(path, 'utf8').trim()),
    }) as SinkSession;

  async function openSink(options: object = {}): Promise<{ sink: Sink; receiver: WebhookReceiver }> {
    const { receiver, to } = await startReceiver();
    const connector = parseConnector('hook', { from: { bucket: 'b' }, to: { ...to, ...options } });
    const sink = await loadSink(connector);
    await sink.open?.(createSession());
    return { sink, receiver };
  }

  const toBatch = (...values: (string | Uint8Array | undefined)[]): SinkBatch => ({
    records: values.map((value, i) =>
      createRecord(`k${i}`, value, { id: `id${i}`, bucket: 'b', version: 'w.1' }),
    ),
    checkpoint: '',
  });
  const getError = (call: Promise<unknown>): Promise<RumeurError> =>
    call.then(
      () => Promise.reject(new Error('the call succeeded')),
      (error: unknown) => error as RumeurError,
    );

  test('describe a value, bytes and a delete, and carry a signature for each secret', async () => {
    const secretFile = writeSecret(`${toWebhookSecret('new')}\n${SECRET}`);
    const { sink, receiver } = await openSink({ secretFile });
    await sink.write(toBatch('é', Uint8Array.of(0, 255), undefined));
    const data = { connector: 'hook', bucket: 'b', version: 'w.1' };
    const timestamp = expect.stringMatching(/^\d{4}-.*Z$/);
    expect(Object.fromEntries(receiver.events)).toEqual({
      id0: { type: 'key.set', timestamp, data: { ...data, key: 'k0', value: 'é' } },
      id1: { type: 'key.set', timestamp, data: { ...data, key: 'k1', base64: 'AP8=' } },
      id2: { type: 'key.deleted', timestamp, data: { ...data, key: 'k2' } },
    });
  });

  test('continue after a rate limit where they stopped, unless another runner ran in between', async () => {
    const { sink, receiver } = await openSink({ concurrency: 1 });
    const batch = toBatch('a', 'b', 'c', 'd', 'e');
    let requests = 0;
    receiver.respond = () => {
      requests++;
      return requests % 3 === 0 ? 429 : 200;
    };
    const writeUntilRateLimit = async (fencingToken: number): Promise<void> => {
      await sink.open?.(createSession(fencingToken));
      const error = await getError(sink.write(batch));
      expect(error.code).toBe('TARGET_FAILED');
    };
    await writeUntilRateLimit(1);
    expect(receiver.events.size).toBe(2);
    // With the same token, the sink continues with c and d.
    await writeUntilRateLimit(1);
    expect(receiver.events.size).toBe(4);
    // With a new token, it repeats a and b, which the receiver already has.
    await writeUntilRateLimit(3);
    expect(receiver.events.size).toBe(4);
  });

  test('are not repeated when the runner retries a batch that it has split', async () => {
    const { sink, receiver } = await openSink();
    const { records } = toBatch('a', 'b');
    const parts = [records.slice(0, 1), records.slice(1)];
    for (const part of [...parts, ...parts]) await sink.write({ records: part, checkpoint: '' });
    expect(receiver.accepted).toBe(2);
  });

  test.each<[status: number, retryAfter: string, minMs: number, maxMs: number]>([
    [429, '7', 7000, 7000],
    [503, new Date(Date.now() + 1_800_000).toUTCString(), 1_000_000, 1_800_000],
    [429, '9'.repeat(400), 3_600_000, 3_600_000],
    [410, '', 3_600_000, 3_600_000],
    [500, 'soon', 0, 0],
  ])('wait after HTTP %i as long as Retry-After asks (%#)', async (status, header, minMs, maxMs) => {
    const { sink, receiver } = await openSink();
    receiver.respond = (_, response) => {
      response.setHeader('retry-after', header);
      return status;
    };
    const error = await getError(sink.write(toBatch('a')));
    const waitMs = error.details?.['retryAfterMs'] ?? 0;
    expect(waitMs).toBeGreaterThanOrEqual(minMs);
    expect(waitMs).toBeLessThanOrEqual(maxMs);
  });

  test('carry all digits of a number', async () => {
    const { sink, receiver } = await openSink();
    await sink.write({ checkpoint: '', records: [createTextRecord('a', '9007199254740993')] });
    expect(receiver.lastBody).toContain('"value":9007199254740993}');
  });

  test('follow no redirect', async () => {
    const { sink, receiver } = await openSink();
    const redirectTarget = await startReceiver();
    receiver.respond = (_, response) => {
      response.setHeader('location', redirectTarget.receiver.url);
      return 307;
    };
    const error = await getError(sink.write(toBatch('a')));
    expect(error.code).toBe('TARGET_INVALID');
    expect(redirectTarget.receiver.accepted).toBe(0);
  });

  test('time out, and the error omits the path of the URL', async () => {
    const { sink, receiver } = await openSink({ requestTimeoutMs: 50 });
    receiver.respond = () => undefined;
    const rejected = await sink.write(toBatch('a'));
    expect(rejected?.[0]?.error.message).toBe(
      `the request to ${new URL(receiver.url).origin} failed: no response in time`,
    );
  });

  test('need a long secret and a URL without a password', async () => {
    const invalidOptions = [
      { secretFile: writeSecret('whsec_aGlkZGVu') },
      { url: 'http://u:aGlkZGVu@127.0.0.1' },
    ];
    for (const options of invalidOptions) {
      const { code, message } = await getError(openSink(options));
      expect(code).toBe('CONFIG_INVALID');
      expect(message.includes('aGlkZGVu')).toBe(false);
    }
  });
});

describe('a failure that either the record or the receiver may cause', () => {
  let receiver: WebhookReceiver;
  const fixture = new SinkFixture({
    async createTarget() {
      const started = await startReceiver();
      receiver = started.receiver;
      return { to: { ...started.to, requestTimeoutMs: 500 }, read: () => Promise.resolve(receiver.read()) };
    },
  });
  const write = (value: string, count: number): Promise<unknown> =>
    fixture.source
      .bucket('suite-a')
      .setMany(Array.from({ length: count }, (_, i) => [`${value}${i}`, value] as const));
  const waitForKeys = (count: number): Promise<unknown> =>
    eventually(`the receiver has ${count} keys`, () => receiver.read().size === count);
  const waitForStatus = (state: string, deadLetters: number): Promise<unknown> =>
    eventually(`the connector is ${state}`, async () => {
      expect(await getConnector(fixture.source, fixture.connector)).toMatchObject({ state, deadLetters });
      return true;
    });

  test.each([
    { status: 400, count: 1 },
    { status: 500, count: 140 },
    { status: undefined, count: 1 },
  ])(
    'blocks no other key, and is retried: $count with status $status',
    async ({ status, count }) => {
      receiver.respond = ({ data }) => (data.value === 'bad' ? status : 204);
      fixture.run();
      await waitForStatus('streaming', 0);
      await write('bad', count);
      await waitForStatus('retrying', 0);
      await write('good', 20);
      await waitForKeys(20);
      await waitForStatus('streaming', count);
      receiver.respond = () => 204;
      await waitForKeys(20 + count);
      await waitForStatus('streaming', 0);
    },
    60_000,
  );

  test('does not block the end of a copy', async () => {
    receiver.respond = ({ data }) => (data.value === 'bad' ? 400 : 204);
    await write('bad', 1);
    fixture.run();
    await waitForStatus('streaming', 1);
  });

  test('does not block a key that is written after a failing copy has begun', async () => {
    receiver.respond = ({ data }) => (data.value === 'bad' ? 400 : 204);
    await write('bad', 20);
    fixture.run();
    await waitForStatus('retrying', 0);
    await write('a', 1);
    await waitForKeys(1);
  });

  test('never lets a held state replace a newer one', async () => {
    const bucket = fixture.source.bucket('suite-a');
    let hasFailed = false;
    fixture.run();
    await waitForStatus('streaming', 0);
    receiver.respond = () => {
      if (hasFailed) return 204;
      hasFailed = true;
      return 500;
    };
    await bucket.set('key', 'old');
    await eventually('the first request has failed', () => hasFailed);
    await bucket.set('key', 'new');
    await write('next', 1);
    await waitForKeys(2);
    await write('last', 1);
    await waitForKeys(3);
    expect(receiver.read().get('suite-a:key')).toBe('new');
  });

  test('gives the retries of two deletes of one key different ids', async () => {
    const bucket = fixture.source.bucket('suite-a');
    fixture.run();
    await waitForStatus('streaming', 0);
    for (const round of ['first', 'second']) {
      await bucket.set('key', round);
      await eventually('the key arrives', () => receiver.read().has('suite-a:key'));
      receiver.respond = ({ type }) => (type === 'key.deleted' ? 500 : 204);
      await bucket.delete('key');
      await waitForStatus('retrying', 0);
      await write(round, 1);
      await waitForStatus('streaming', 1);
      receiver.respond = () => 204;
      await waitForStatus('streaming', 0);
      expect(receiver.read().get('suite-a:key')).toBeUndefined();
    }
  }, 60_000);

  test.each(['a copy', 'the stream'])(
    'makes no dead letters if it affects all of %s',
    async (phase) => {
      let requests = 0;
      receiver.respond = ({ type }) => {
        requests++;
        return type === 'key.set' ? 400 : 204;
      };
      if (phase === 'a copy') await write('key', 20);
      fixture.run();
      if (phase === 'the stream') {
        await waitForStatus('streaming', 0);
        await write('key', 20);
      }
      // An attempt makes at most 20 requests for the keys, and one for the marker of a copy.
      await eventually('the third attempt has begun', () => requests > 50);
      expect(await listDeadLetters(fixture.source, fixture.connector)).toEqual([]);
      receiver.respond = () => 204;
      await waitForKeys(20);
    },
    60_000,
  );
});
