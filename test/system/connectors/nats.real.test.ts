import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { jetstreamManager, type StoredMsg } from '@nats-io/jetstream';
import { spawn } from 'node:child_process';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { NatsServer } from '../../tools/nats-server.ts';
import {
  createRecord,
  createTextRecord,
  describeSink,
  SinkFixture,
  type SinkHarness,
  WRONG_SECRET,
} from '../../integration/connectors/sinks/sink.suite.ts';

const nats = new NatsServer();
beforeAll(() => nats.start());
afterAll(() => nats.stop());

const readMessages = (): Promise<StoredMsg[]> =>
  nats.withConnection(async (connection) => {
    const { streams } = await jetstreamManager(connection);
    const { state } = await streams.info('SHOP');
    const messages = Array.from({ length: state.last_seq }, (_, i) =>
      streams.getMessage('SHOP', { seq: i + 1 }),
    );
    return (await Promise.all(messages)).filter((message) => message !== null);
  });

async function readState(): Promise<Map<string, unknown>> {
  const state = new Map<string, unknown>();
  const stale = new Set<string>();
  for (const message of await readMessages()) {
    const name = decodeURIComponent(message.subject.split('.').slice(1).join(':'));
    const event = message.header.get('Rumeur-Event');
    if (event === 'set') state.set(name, message.json());
    if (event === 'delete') state.delete(name);
    stale.delete(name);
    const [bucket] = name.split(':');
    const keys = [...state.keys()].filter((key) => key.split(':')[0] === bucket);
    // A full copy removes the keys of its bucket that it has not written.
    if (event === 'copyStarted') {
      for (const key of keys) stale.add(key);
    }
    if (event === 'copyFinished') {
      for (const key of keys) {
        if (stale.has(key)) state.delete(key);
      }
    }
  }
  return state;
}

const harness: SinkHarness = {
  storesCheckpoint: false,
  canScan: false,
  async createTarget() {
    await nats.withConnection(async (connection) => {
      const { streams } = await jetstreamManager(connection);
      for (const name of await streams.names().next()) await streams.delete(name);
      await streams.add({ name: 'SHOP', subjects: ['shop.>'], max_msg_size: 10_000 });
    });
    const to = { type: 'nats', url: nats.url, subject: 'shop' };
    const toWithWrongSecret = { ...to, url: nats.url.replace(nats.password, WRONG_SECRET) };
    return { to, toWithWrongSecret, rejectedValue: 'x'.repeat(10_000), read: readState };
  },
  async interrupt(during) {
    await nats.kill();
    await during().finally(() => nats.start());
  },
};

describeSink('nats', harness);

describe('in JetStream', () => {
  const fixture = new SinkFixture(harness);

  test('a record that two runners deliver is stored once, with its metadata', async () => {
    const records = [createRecord('a.b', Uint8Array.of(0, 255), { expiresAt: 1234 })];
    for (let i = 0; i < 2; i++) {
      const { sink } = await fixture.open();
      await sink.write({ checkpoint: '1', records });
    }
    const messages = await readMessages();
    expect(messages).toHaveLength(1);
    const { subject, data, header } = messages[0] as StoredMsg;
    expect(subject).toBe('shop.suite-a.a%2Eb');
    expect([...data]).toEqual([0, 255]);
    expect(header.get('Rumeur-Version')).toBe('v1');
    expect(header.get('Rumeur-Expires-At')).toBe('1234');
    expect(header.get('Content-Type')).toBe('application/octet-stream');
  });

  test('a message above the limit of the server is rejected', async () => {
    const { sink } = await fixture.open();
    const records = [createRecord('large', 'x'.repeat(2 ** 20))];
    expect(await sink.write({ checkpoint: '1', records })).toMatchObject([
      { error: { code: 'RECORD_REJECTED' } },
    ]);
  });

  test('a rejected record is not dropped as a duplicate when it is retried', async () => {
    const { sink } = await fixture.open();
    const value = 'x'.repeat(10_000);
    const batch = { checkpoint: '1', records: [createRecord('large', value)] };
    expect(await sink.write(batch)).toHaveLength(1);
    await nats.withConnection(async (connection) =>
      (await jetstreamManager(connection)).streams.update('SHOP', { max_msg_size: -1 }),
    );
    expect(await sink.write(batch)).toEqual([]);
    await fixture.expectState({ 'suite-a:large': value });
  });

  test('a number keeps all its digits', async () => {
    const { sink } = await fixture.open();
    await sink.write({ checkpoint: '1', records: [createTextRecord('a', '9007199254740993')] });
    expect((await readMessages())[0]?.string()).toBe('9007199254740993');
  });

  test('a record that does not fit a full stream fails alone, and is stored once there is room', async () => {
    const limit = (max_bytes: number): Promise<unknown> =>
      nats.withConnection(async (connection) =>
        (await jetstreamManager(connection)).streams.update('SHOP', { max_bytes, discard: 'new' }),
      );
    const { sink } = await fixture.open();
    const value = 'x'.repeat(5000);
    const batch = { checkpoint: '1', records: [createRecord('large', value), createRecord('small', 1)] };
    await limit(1000);
    expect(await sink.write(batch)).toMatchObject([
      { record: { key: 'large' }, error: { code: 'TARGET_FAILED' } },
    ]);
    await limit(-1);
    expect(await sink.write(batch)).toEqual([]);
    await fixture.expectState({ 'suite-a:large': value, 'suite-a:small': 1 });
  });

  test('a subject without a stream is a named error', async () => {
    const { sink } = await fixture.open({}, { ...fixture.target.to, subject: 'other' });
    await expect(sink.write({ checkpoint: '1', records: [createRecord('a', 1)] })).rejects.toMatchObject({
      code: 'TARGET_INVALID',
      message: expect.stringContaining('"other.>"'),
    });
  });

  test('the consumer in the guide applies deletes, and sweeps after a full copy', async () => {
    const { sink } = await fixture.open();
    const bucket = 'orders';
    const write = (key: string, value?: number): Promise<unknown> =>
      sink.write({ checkpoint: '1', records: [createRecord(key, value, { bucket })] });
    await write('stale', 1);
    await sink.mark?.({ type: 'copyStarted', id: 'start', bucket });
    for (const key of ['paid/1.a', 'deleted']) await write(key, 2);
    await write('deleted');
    await sink.mark?.({ type: 'copyFinished', id: 'finish', bucket });
    const program = parseCodeBlocks(readPage('docs/guides/connectors.md')).find(
      ({ language }) => language === 'javascript',
    );
    const env = { ...process.env, NATS_SERVER: new URL(nats.url).host, NATS_PASSWORD: nats.password };
    const child = spawn(process.execPath, ['--input-type=module', '-e', program?.text ?? ''], {
      cwd: ROOT,
      env,
    });
    let output = '';
    for (const stream of [child.stdout, child.stderr]) {
      stream.on('data', (data: Buffer) => (output += data.toString()));
    }
    await eventually('the consumer has printed six states', () => output.split('\n').length > 6).finally(() =>
      child.kill(),
    );
    expect(output.split('\n')[5]).toBe("copyFinished Map(1) { 'paid/1.a' => 2 }");
  });
});
