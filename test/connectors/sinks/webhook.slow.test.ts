import { afterAll, describe, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseConnector } from '../../../src/connectors/definition.js';
import { loadSink } from '../../../src/connectors/load-sink.js';
import type { Sink, SinkBatch, SinkSession } from '../../../src/connectors/sink.js';
import type { RumeurError } from '../../../src/index.js';
import { describeSink, WRONG_SECRET } from './sink.suite.js';
import { toWebhookSecret, WebhookReceiver } from './webhook-receiver.js';

const SECRET = toWebhookSecret('right');
const folder = mkdtempSync(join(tmpdir(), 'rumeur-webhook-'));
const receivers: WebhookReceiver[] = [];
let files = 0;

afterAll(async () => {
  await Promise.all(receivers.map((receiver) => receiver.stop()));
  rmSync(folder, { recursive: true });
});

function writeSecret(text: string): string {
  const path = join(folder, `secret${files++}`);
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
      fence: { scope: 'scope', token },
      signal: new AbortController().signal,
      readSecret: (path: string) => Promise.resolve(readFileSync(path, 'utf8').trim()),
    }) as SinkSession;

  async function openSink(options: object = {}): Promise<{ sink: Sink; receiver: WebhookReceiver }> {
    const { receiver, to } = await startReceiver();
    const sink = await loadSink(parseConnector('hook', { from: { bucket: 'b' }, to: { ...to, ...options } }));
    await sink.open?.(createSession());
    return { sink, receiver };
  }

  const toBatch = (...values: (string | Uint8Array | undefined)[]): SinkBatch => ({
    records: values.map((value, i) => ({ id: `id${i}`, bucket: 'b', key: `k${i}`, value, version: 'w.1' })),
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
    receiver.respond = () => (++requests % 3 === 0 ? 429 : 200);
    for (const [token, accepted] of [
      [1, 2],
      [1, 4],
      [3, 4],
    ]) {
      await sink.open?.(createSession(token));
      expect((await getError(sink.write(batch))).code).toBe('TARGET_FAILED');
      expect(receiver.events.size).toBe(accepted);
    }
  });

  test('are not repeated when the runner retries a batch that it has split', async () => {
    const { sink, receiver } = await openSink();
    const { records } = toBatch('a', 'b');
    const parts = [records.slice(0, 1), records.slice(1)];
    for (const part of [...parts, ...parts]) await sink.write({ records: part, checkpoint: '' });
    expect(receiver.accepted).toBe(2);
  });

  test.each([
    [429, '7', 7000, 7000],
    [503, new Date(Date.now() + 1_800_000).toUTCString(), 1_000_000, 1_800_000],
    [429, '9'.repeat(400), 3_600_000, 3_600_000],
    [410, '', 3_600_000, 3_600_000],
    [500, 'soon', 0, 0],
  ])('wait after HTTP %i as long as Retry-After asks (%#)', async (status, header, minMs, maxMs) => {
    const { sink, receiver } = await openSink();
    receiver.respond = (_, response) => (response.setHeader('retry-after', header), status);
    const waitMs = (await getError(sink.write(toBatch('a')))).details?.['retryAfterMs'] ?? 0;
    expect(waitMs).toBeGreaterThanOrEqual(minMs);
    expect(waitMs).toBeLessThanOrEqual(maxMs);
  });

  test('follow no redirect', async () => {
    const [{ sink, receiver }, other] = [await openSink(), await startReceiver()];
    receiver.respond = (_, response) => (response.setHeader('location', other.receiver.url), 307);
    expect((await getError(sink.write(toBatch('a')))).code).toBe('TARGET_INVALID');
    expect(other.receiver.accepted).toBe(0);
  });

  test('time out, and the error omits the path of the URL', async () => {
    const { sink, receiver } = await openSink({ requestTimeoutMs: 50 });
    receiver.respond = () => undefined;
    const { message } = await getError(sink.write(toBatch('a')));
    expect(message).toBe(`the request to ${new URL(receiver.url).origin} failed: no response in time`);
  });

  test('need a long secret and a URL without a password', async () => {
    for (const options of [
      { secretFile: writeSecret('whsec_aGlkZGVu') },
      { url: 'http://u:aGlkZGVu@127.0.0.1' },
    ]) {
      const { code, message } = await getError(openSink(options));
      expect([code, message.includes('aGlkZGVu')]).toEqual(['CONFIG_INVALID', false]);
    }
  });
});
