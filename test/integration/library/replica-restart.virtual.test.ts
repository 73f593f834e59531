import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { EagerPush } from '../../../src/replica/broadcast/eager-push.ts';
import { Repair } from '../../../src/replica/repair/repair.ts';
import { getPolicy } from '../../../src/model/policies/get-policy.ts';
import { ReplicaLoop } from '../../../src/runtime/replica-loop.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

afterEach(() => void jest.restoreAllMocks());

const broken = (): never => {
  throw new TypeError('a mistake');
};

const waitUntilWritable = (peer: Peer) =>
  eventually('the peer is writable', async () => !(await peer.status()).readOnly);

describe.each([
  ['on disk', {}],
  ['in memory', { storage: 'memory' }],
] as const)('after a bug, a peer %s', (_where, config) => {
  test('keeps its earlier writes, and no half of the interrupted batch', async () => {
    await using fixture = new PeerFixture(config);
    const peer = await fixture.open('one');
    await peer.set('earlier', 1);
    const policy = getPolicy('lww');
    const admit = policy.admit.bind(policy);
    jest.spyOn(policy, 'admit').mockImplementationOnce(admit).mockImplementationOnce(broken);
    const batch = peer.batch([
      { key: 'debit', value: 1 },
      { key: 'credit', value: 1 },
    ]);
    await expect(batch).rejects.toMatchObject({ code: 'INTERNAL' });
    await waitUntilWritable(peer);
    expect(await peer.get('debit')).toBeUndefined();
    expect(await peer.get('earlier')).toBe(1);
  });

  test('restarts its replica, and fetches the write that it was receiving', async () => {
    await using fixture = new PeerFixture(config);
    const sender = await fixture.open('sender');
    const receiver = await fixture.open('receiver', { peers: [sender.url] });
    await receiver.whenSynced();
    const fail = jest.spyOn(ReplicaLoop.prototype, 'fail');
    jest.spyOn(EagerPush.prototype, 'onPush').mockImplementationOnce(broken);
    await sender.set('city', 'Lyon');
    await eventually('the replica has stopped', () => fail.mock.calls.length > 0);
    await eventually('the write has arrived', async () => (await receiver.get('city')) === 'Lyon');
    await waitUntilWritable(receiver);
    await receiver.set('country', 'France');
    await eventually('it replicates again', async () => (await sender.get('country')) === 'France');
  });
});

test('a bug that strikes in every run makes the pauses between the restarts grow', async () => {
  await using fixture = new PeerFixture();
  const failedAt: number[] = [];
  const wake = jest.spyOn(Repair.prototype, 'wake').mockImplementation(() => {
    failedAt.push(performance.now());
    broken();
  });
  const peer = await fixture.open('one');
  await eventually('the replica has failed four times', () => failedAt.length >= 4);
  wake.mockRestore();
  const [, second = 0, third = 0, fourth = 0] = failedAt;
  expect(third - second).toBeGreaterThan(900);
  expect(fourth - third).toBeGreaterThan(1_900);
  expect(await peer.status()).toMatchObject({ readOnly: true, failure: { code: 'INTERNAL' } });
});
