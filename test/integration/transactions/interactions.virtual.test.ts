import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import type { Peer } from '../../../src/index.ts';
import { LocalEngine } from '../../../src/runtime/local-engine.ts';
import { ConsensusBucket } from '../../../src/services/consensus/consensus-bucket.ts';
import { buildFastDefaults, PeerFixture } from '../../tools/peer-fixture.ts';
import { holdCommands, interceptCommands, LINEARIZABLE } from './steps.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const eu = { bucket: 'eu' };
const us = { bucket: 'us' };
/** With a long election timeout, recovery does not take over from the coordinator. */
const leader = { electionTimeoutMs: 5000 };

let cluster: PeerFixture;
let peer: Peer;

beforeEach(async () => {
  cluster = new PeerFixture(buildFastDefaults());
  peer = await cluster.open('solo', { leader });
  await Promise.all(['eu', 'us'].map((name) => peer.createBucket(name, { policy: 'leader', voters: 1 })));
}, 60_000);
afterEach(async () => {
  jest.restoreAllMocks();
  await cluster.close();
});

test('an embedded commit replies only after it has unlocked its keys', async () => {
  const { reached, release } = holdCommands('finish');
  const onReply = jest.fn();
  const committed = peer.atomic().set('ada', 1, eu).set('bob', 1, us).commit().then(onReply);
  await reached;
  // A write through `peer` would wait for the commit.
  const refusal = await fetch(`${peer.url}/key/bob?bucket=us`, { method: 'PUT', body: '2' });
  expect(await refusal.json()).toMatchObject({ code: 'KEY_LOCKED' });
  expect(onReply).not.toHaveBeenCalled();
  release();
  await committed;
  await peer.set('bob', 2, us);
});

test('a peer that closes right after a commit has the whole transaction when it opens again', async () => {
  // The last step is as slow as with a remote voter.
  interceptCommands((command) => (command.do === 'finish' ? sleep(200) : undefined));
  await peer.atomic().set('ada', 1, eu).set('bob', 1, us).commit();
  await cluster.closePeers();
  const reopened = await cluster.open('solo', { leader });
  expect(await reopened.get('ada', eu)).toBe(1);
  expect(await reopened.get('bob', us)).toBe(1);
}, 60_000);

test('a stale read does not wait for a transaction that has not replied yet', async () => {
  const { prototype } = LocalEngine;
  const propose = Object.getOwnPropertyDescriptor(prototype, 'propose')?.value as LocalEngine['propose'];
  const order: string[] = [];
  let read: Promise<unknown> | undefined;
  jest.spyOn(prototype, 'propose').mockImplementation(function (this: LocalEngine, ...args) {
    const [, command] = args;
    if (command.do !== 'finish') return propose.apply(this, args);
    read = Promise.resolve().then(async () => {
      await peer.get('other', { ...us, consistency: 'stale' });
      order.push('read');
    });
    return propose.apply(this, args).finally(() => order.push('finish'));
  });
  await peer.session().atomic().set('ada', 1, eu).set('bob', 1, us).commit();
  await read;
  expect(order).toEqual(['read', 'finish']);
});

test('a delete keeps a load from storing its result, even if the load started after it was added', async () => {
  const operation = peer.atomic().delete('page', eu);
  const loader = async (): Promise<string> => {
    await operation.commit();
    return 'stale';
  };
  expect(await peer.getOrSet('page', loader, eu)).toBe('stale');
  expect(await peer.get('page', { ...eu, ...LINEARIZABLE })).toBeUndefined();
});

test('checks alone store no idempotency record, because they need only the read grant', async () => {
  const check = () => peer.atomic().check('ada', null, eu).commit({ idempotencyKey: 'k' });
  expect((await check()).ok).toBe(true);
  await peer.set('ada', 1, eu);
  expect((await check()).ok).toBe(false);
});

test('a commit whose decider is deleted unlocks its keys in the other buckets before it replies', async () => {
  const { reached, release } = holdCommands('decide');
  const committed = peer.atomic().set('ada', 1, eu).set('bob', 1, us).commit();
  await reached;
  // A deletion through `peer` would wait for the commit.
  await cluster.track(await connect(peer.url)).deleteBucket('eu');
  release();
  await expect(committed).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  await expect(peer.incr('bob', 5, us)).resolves.toMatchObject({ value: 5 });
});

test('a read waits only for the undecided transactions that could change its result', async () => {
  await peer.set('tagged', 1, { ...us, tags: ['old'] });
  await peer.set('other', 1, { ...us, tags: ['other'] });
  const client = cluster.track(await connect(peer.url, { timeoutMs: 1000 }));
  const finish = holdCommands('finish');
  const commit = peer
    .atomic()
    .set('ada', 1, eu)
    .set('tagged', 2, { ...us, tags: ['new'] })
    .commit();
  await finish.reached;
  const count = (tag: string) => client.count({ ...us, tag });
  const counts = [count('old'), count('new')];
  expect(await count('other')).toBe(1);
  finish.release();
  await commit;
  expect(await Promise.all(counts)).toEqual([0, 1]);
});

test('a commit that a pause has delayed gives its last attempt only the rest of its timeout', async () => {
  const timeouts: (number | undefined)[] = [];
  const { prototype } = ConsensusBucket;
  const propose = Object.getOwnPropertyDescriptor(prototype, 'propose')?.value as ConsensusBucket['propose'];
  jest.spyOn(prototype, 'propose').mockImplementation(async function (
    this: ConsensusBucket,
    command,
    timeoutMs,
  ) {
    if (command.do !== 'prepare') return propose.call(this, command, timeoutMs);
    if (timeouts.length === 0) await propose.call(this, { do: 'pause', id: 'backup', durationMs: 600 });
    timeouts.push(timeoutMs);
    return propose.call(this, command, timeoutMs);
  });
  await peer.atomic().set('ada', 1, eu).set('bob', 1, us).commit({ timeoutMs: 1000 });
  expect(timeouts.at(-1)).toBeLessThan(500);
});
