import { afterEach, beforeEach, expect, test } from '@jest/globals';
import {
  type ConnectorDefinition,
  getConnector,
  listDeadLetters,
  retryDeadLetters,
  runConnector,
  type Sink,
} from '../../../src/connectors/index.ts';
import { SecretFilter } from '../../../src/connectors/secret-filter.ts';
import { type ErrorCode, type Peer, RumeurError } from '../../../src/index.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { MemoryTarget } from './memory-target.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
let peer: Peer;
let target: MemoryTarget;
let stops: (() => Promise<void>)[];

beforeEach(async () => {
  peer = await fixture.openWith({ storage: 'memory' });
  target = new MemoryTarget();
  stops = [];
});
afterEach(async () => {
  await Promise.all(stops.map((stop) => stop()));
  await fixture.close();
});

function start(overrides: Partial<ConnectorDefinition> = {}, onLog?: () => void): () => Promise<void> {
  const ending = new AbortController();
  const definition = { from: { bucket: 'default' }, to: target.createSink(), ...overrides };
  const running = runConnector(peer, 'c', definition, { signal: ending.signal, onLog });
  const stop = (): Promise<void> => {
    ending.abort();
    return running;
  };
  stops.push(stop);
  return stop;
}

const untilTarget = (content: Record<string, unknown>): Promise<unknown> =>
  eventuallyPasses('the target matches', () => expect(target.content).toEqual(content));
const untilStatus = (status: Record<string, unknown>): Promise<unknown> =>
  eventuallyPasses('the status matches', async () =>
    expect(await getConnector(peer, 'c')).toMatchObject(status),
  );

test('a copy finishes although every page of the feed has a new write', async () => {
  await peer.set('hot', 0);
  start({
    transform: async (record) => {
      await peer.set('hot', Number(record.value) + 1);
      return record;
    },
  });
  await untilStatus({ state: 'streaming' });
});

test('an error code that a sink has invented hides neither the status nor a dead letter', async () => {
  await peer.set('a', 1);
  const error = new RumeurError('QUOTA' as ErrorCode, 'too much');
  const write: Sink['write'] = ({ records }) => {
    if (records.some(({ key }) => key === 'b')) return Promise.reject(error);
    const rejections = records.map((record) => ({ record, error }));
    return Promise.resolve(rejections);
  };
  start({ to: { write } });
  await untilStatus({ deadLetters: 1 });
  expect(await listDeadLetters(peer, 'c')).toMatchObject([{ key: 'a' }]);
  await peer.set('b', 1);
  await untilStatus({ state: 'retrying', lastError: { code: 'TARGET_FAILED', message: 'QUOTA: too much' } });
});

test('a sink that returns the results of its own calls gets a named error', async () => {
  await peer.set('a', 1);
  start({ to: { write: () => Promise.resolve([undefined] as never) } });
  await untilStatus({ lastError: { code: 'TARGET_FAILED', hint: expect.stringContaining('return') } });
});

test('a retry drops the dead letters that the source no longer includes', async () => {
  await peer.set('private/a', 1);
  await peer.set('public/a', 2);
  target.rejects = () => true;
  const stop = start();
  await untilStatus({ deadLetters: 2 });
  await stop();
  target.rejects = () => false;
  start({ from: { bucket: 'default', prefix: 'public/' } });
  await retryDeadLetters(peer, 'c');
  await untilStatus({ state: 'streaming', deadLetters: 0 });
  expect(target.content).toEqual({ 'default/public/a': 2 });
});

test('a runner stops without waiting for a transform that never resolves', async () => {
  await peer.set('a', 1);
  let calls = 0;
  const transform = (): Promise<never> => {
    calls++;
    if (calls === 1) return Promise.reject(new Error('no'));
    return new Promise(() => undefined);
  };
  const stop = start({ transform, transformTimeoutMs: 3_600_000 });
  await untilStatus({ state: 'streaming', deadLetters: 1 });
  await retryDeadLetters(peer, 'c');
  await eventually('the retry calls the transform', () => calls > 1);
  await stop();
});

test('a log callback that throws does not affect the delivery', async () => {
  start({ from: { bucket: 'later' } }, () => {
    throw new Error('the log is closed');
  });
  await untilStatus({ state: 'waiting' });
  await peer.createBucket('later');
  await peer.set('a', 1, { bucket: 'later' });
  await untilTarget({ 'later/a': 1 });
});

test('errors contain no credentials from nested options, nor the start of a truncated URL', () => {
  const secrets = new SecretFilter({ type: 'module', options: { servers: [{ password: 'hunter2' }] } });
  expect(secrets.describe(new Error('hunter2 is wrong')).message).toBe('*** is wrong');
  // The length limit of a message falls inside the password.
  const longError = new Error(`${'x'.repeat(985)} db://u:unlisted@host`);
  expect(secrets.describe(longError).message).not.toContain('unl');
});

test('a new runner delivers what it missed in leader, sharded and counter buckets', async () => {
  await peer.createBucket('s-leader', { policy: 'leader' });
  await peer.createBucket('s-sharded', { shards: 2, replicas: 1 });
  await peer.createBucket('s-counter', { policy: 'counter' });
  const buckets = ['s-leader', 's-sharded'];
  for (const bucket of buckets) {
    for (const key of ['deleted', 'shortened', 'kept']) await peer.set(key, 1, { bucket, ttlMs: 3_600_000 });
  }
  await peer.incr('n', 1, { bucket: 's-counter' });
  const from = { bucket: 's-*' };
  const stop = start({ from });
  await eventually('the copy is complete', () => target.rows.size === 7);
  await stop();
  for (const bucket of buckets) {
    await peer.delete('deleted', { bucket });
    await peer.touch('shortened', { bucket, ttlMs: 1 });
  }
  await peer.incr('n', 1, { bucket: 's-counter' });
  start({ from });
  await untilTarget({ 's-leader/kept': 1, 's-sharded/kept': 1, 's-counter/n': 2 });
});
