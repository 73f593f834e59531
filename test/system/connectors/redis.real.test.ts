import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { type ConnectorDefinition, getConnector, runConnector } from '../../../src/connectors/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { readPage } from '../../tools/markdown.ts';
import { RedisServer } from '../../tools/redis-server.ts';
import {
  createRecord,
  describeSink,
  SinkFixture,
  type SinkHarness,
  WRONG_SECRET,
} from '../../integration/connectors/sinks/sink.suite.ts';

const redis = new RedisServer();
beforeAll(() => redis.start());
afterAll(() => redis.stop());

/** Contains the special characters of a SCAN pattern. */
const keyPrefix = '[app]*:';

const buildUrlForUser = (user: string): string => redis.url.replace('redis://:', `redis://${user}:`);

const harness: SinkHarness = {
  storesCheckpoint: true,
  canScan: true,
  async createTarget() {
    await redis.command('FLUSHALL');
    const to = { type: 'redis', url: redis.url, keyPrefix };
    const toWithWrongSecret = { ...to, url: redis.url.replace(redis.password, WRONG_SECRET) };
    return { to, toWithWrongSecret, read: () => redis.readRecords(keyPrefix) };
  },
  async interrupt(during) {
    await redis.kill();
    await during().finally(() => redis.start());
  },
};

describeSink('redis', harness);

describe('in Redis', () => {
  const fixture = new SinkFixture(harness);

  test('a key has the expiry of its latest record', async () => {
    const { sink } = await fixture.open();
    const later = Date.now() + 3_600_000;
    const NO_EXPIRY = -1;
    const NO_KEY = -2;
    const cases = [
      { expiresAt: later - 0.5, expected: later },
      { expiresAt: undefined, expected: NO_EXPIRY },
      { expiresAt: -5, expected: NO_KEY },
    ];
    for (const { expiresAt, expected } of cases) {
      await sink.write({ checkpoint: '1', records: [createRecord('a', 1, { expiresAt })] });
      await redis.command('GET', `${keyPrefix}suite-a:a`);
      expect(await redis.command('PEXPIRETIME', `${keyPrefix}suite-a:a`)).toBe(expected);
    }
  });

  test('the default prefix is the name of the connector, and a scan omits the keys of others', async () => {
    const { sink } = await fixture.open({}, { type: 'redis', url: redis.url });
    await redis.command('MSET', 'suite-a:x', '1', `${fixture.connector}:other:x`, '1');
    await sink.write({ checkpoint: '1', records: [createRecord('a', 'text')] });
    expect(await redis.command('GET', `${fixture.connector}:suite-a:a`)).toBe('"text"');
    const keys = [];
    for await (const page of sink.scan?.() ?? []) keys.push(...page);
    expect(keys).toEqual([{ bucket: 'suite-a', key: 'a' }]);
  });

  test('the loss of all data fails the next batch, and discards the checkpoint', async () => {
    const { sink } = await fixture.open();
    await sink.write({ checkpoint: '1', records: [] });
    await redis.command('FLUSHALL');
    await expect(sink.write({ checkpoint: '2', records: [] })).rejects.toMatchObject({
      code: 'TARGET_FAILED',
    });
    expect((await fixture.open()).checkpoint).toBeUndefined();
  });

  test('a runner with the permissions from the guide copies again after the loss of all data', async () => {
    const [line = ''] = /The Redis user needs.*/.exec(readPage('docs/guides/connectors.md').text) ?? [];
    const commands = [...line.matchAll(/`(\w+)`/g)].map(([, name = '']) => `+${name}`);
    await redis.command('ACL', 'SETUSER', 'narrow', 'on', `>${redis.password}`, '~*', ...commands);
    const to = { type: 'redis', url: buildUrlForUser('narrow'), keyPrefix } as const;
    const definition: ConnectorDefinition = { from: { bucket: 'suite-a' }, to };
    const stop = new AbortController();
    const running = runConnector(fixture.source, fixture.connector, definition, { signal: stop.signal });
    try {
      for (const [i, key] of ['before', 'after'].entries()) {
        await redis.command('FLUSHALL');
        await fixture.source.bucket('suite-a').set(key, 1);
        await eventually('Redis has every key', async () => (await fixture.target.read()).size === i + 1);
      }
    } finally {
      stop.abort();
      await running;
    }
  });

  test('an oversized value is rejected, and its batch writes nothing', async () => {
    await redis.command('CONFIG', 'SET', 'proto-max-bulk-len', '1mb');
    const { sink } = await fixture.open();
    const records = [createRecord('small', 1), createRecord('large', 'é'.repeat(2 ** 19))];
    expect(await sink.write({ checkpoint: '1', records })).toMatchObject([
      { record: { key: 'large' }, error: { code: 'RECORD_REJECTED' } },
    ]);
    await fixture.expectState({});
    expect((await fixture.open()).checkpoint).toBeUndefined();
  });

  test('a key that the ACL excludes is rejected alone', async () => {
    await redis.command('ACL', 'SETUSER', 'some', 'on', `>${redis.password}`, '~*#*', '~*:open', '+@all');
    const { sink } = await fixture.open({}, { type: 'redis', url: buildUrlForUser('some') });
    const records = [createRecord('closed', 1), createRecord('open', 1)];
    expect(await sink.write({ checkpoint: '1', records })).toMatchObject([{ record: { key: 'closed' } }]);
  });

  test('a malformed URL is reported without its password', async () => {
    const opening = fixture.open({}, { type: 'redis', url: `redis://:${WRONG_SECRET}/@host:port` });
    await expect(opening).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.not.stringContaining(WRONG_SECRET),
    });
  });
});

describe('a full Redis', () => {
  const fixture = new SinkFixture(harness);
  afterEach(() => redis.command('CONFIG', 'SET', 'maxmemory', '0'));

  test('accepts no write, even after a delete in the same batch', async () => {
    const { sink } = await fixture.open();
    await redis.command('CONFIG', 'SET', 'maxmemory', '1');
    const records = [createRecord('a', undefined), createRecord('b', 1)];
    await expect(sink.write({ checkpoint: '1', records })).rejects.toThrow('Redis is full');
    await fixture.expectState({});
  });

  test('receives the deletes that are behind a write, and later that write', async () => {
    const bucket = fixture.source.bucket('suite-a');
    const has = async (key: string): Promise<boolean> => (await fixture.target.read()).has(`suite-a:${key}`);
    await bucket.set('old', 1);
    fixture.run({ maxDeadLetters: 0 });
    await eventually('Redis has the old key', () => has('old'));
    await redis.command('CONFIG', 'SET', 'maxmemory', '1');
    await bucket.set('new', 2);
    await eventually(
      'the connector fails',
      async () => (await getConnector(fixture.source, fixture.connector)).lastError,
    );
    await bucket.delete('old');
    await eventually('the delete arrives', async () => !(await has('old')));
    await redis.command('CONFIG', 'SET', 'maxmemory', '0');
    await eventually('the write arrives', () => has('new'));
  });
});
