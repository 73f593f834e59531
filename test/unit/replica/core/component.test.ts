import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { PeerMessage } from '../../../../src/protocol/messages.js';
import { DigestExchange } from '../../../../src/replica/anti-entropy/digest-exchange.js';
import { AntiEntropy } from '../../../../src/replica/anti-entropy/anti-entropy.js';
import { Heartbeat } from '../../../../src/replica/overlay/heartbeat.js';
import { Overlay } from '../../../../src/replica/overlay/overlay.js';
import { Membership } from '../../../../src/replica/membership/membership.js';
import { MembershipSync } from '../../../../src/replica/membership/membership-sync.js';
import { Broadcast } from '../../../../src/replica/broadcast/broadcast.js';
import { EagerPush } from '../../../../src/replica/broadcast/eager-push.js';
import { type Component, ComponentHost } from '../../../../src/replica/core/component.js';
import { RepairResponder } from '../../../../src/replica/repair/responder.js';
import { Repair } from '../../../../src/replica/repair/repair.js';
import { RollbackDetector } from '../../../../src/replica/writes/rollback-detector.js';
import { WritePath } from '../../../../src/replica/writes/write-path.js';
import { BUCKET, formatMessageDots, op, push, TestReplica, vector } from '../builders.js';

afterEach(() => void jest.restoreAllMocks());

const broken = (): never => {
  throw new TypeError('a mistake');
};

/** Checks that the replica still sends local writes and accepts remote writes. */
function expectReplicating(subject: TestReplica): void {
  const neighbour = subject.connect('B');
  subject.clear();
  expect(subject.write(['here', 'x'])).toMatchObject([{ found: false }]);
  subject.advance(100);
  expect(subject.sent('push', neighbour)).toHaveLength(1);
  subject.receive(neighbour, push(op('b', 1, 1, 'there')));
  expect(subject.covered).toContain('b:1-1');
}

describe('an exception in a component', () => {
  const ping: PeerMessage = { type: 'ping', id: 1, clock: 0 };
  const compare: PeerMessage = { type: 'compare', request: 1, n: 0, bucket: BUCKET, blocks: [] };
  const roster: PeerMessage = { type: 'roster', full: true, members: [] };
  const digest: PeerMessage = { type: 'digest', round: 1, buckets: [], membersHash: new Uint8Array(16) };
  const vectors: PeerMessage = { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] };

  test.each([
    ['links', Heartbeat.prototype, 'onPing', ping],
    ['anti-entropy', DigestExchange.prototype, 'onDigest', digest],
    ['broadcast', EagerPush.prototype, 'onPush', push(op('a', 1, 1, 'x'))],
    ['repair', RepairResponder.prototype, 'enqueue', compare],
    ['membership', MembershipSync.prototype, 'onRoster', roster],
    ['writes', RollbackDetector.prototype, 'check', vectors],
  ])('in %s closes only the link of the message', (_name, prototype, method, message) => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.logEvents.length = 0;
    const spy = jest
      .spyOn(prototype as unknown as Record<string, () => unknown>, method)
      .mockImplementation(broken);
    subject.receive(link, message);
    expect(subject.logEvents).toEqual(['component-error', 'link-refused']);
    expect(subject.closes).toEqual([link]);
    spy.mockRestore();
    expectReplicating(subject);
  });

  test.each([Overlay, AntiEntropy, Broadcast, Repair, Membership, WritePath])(
    'in a timer pauses that timer for a second: %p',
    ({ prototype }) => {
      const subject = new TestReplica();
      subject.connect('A');
      subject.logEvents.length = 0;
      const wake = jest.spyOn(prototype, 'wake').mockImplementation(broken);
      jest.spyOn(prototype, 'nextWakeAt').mockReturnValue(0);
      subject.advance(2_500);
      expect(wake).toHaveBeenCalledTimes(3);
      expect(subject.logEvents.filter((event) => event === 'component-error')).toHaveLength(3);
      jest.restoreAllMocks();
      subject.advance(1_000);
      expectReplicating(subject);
    },
  );

  test('in a conditional write fails only that write', () => {
    const subject = new TestReplica();
    const neighbour = subject.connect('A');
    subject.clear();
    const admit = jest.spyOn(subject.bucket.policy, 'admit').mockImplementationOnce(broken);
    const writes = [{ bucket: BUCKET, ops: [{ key: 'one', value: '1', ifVersion: null }] }];
    expect(subject.handle({ kind: 'writes', writes }).writeOutcomes).toMatchObject([{ code: 'INTERNAL' }]);
    expect(admit).toHaveBeenCalledTimes(1);
    expect(subject.write(['two', 'x'])).toMatchObject([{ found: false }]);
    expect(formatMessageDots(subject.sent('push', neighbour))).toEqual(['m2']);
  });

  test('in an event listener does not affect the other listeners', () => {
    const notified: string[] = [];
    const createListener = (name: string): Component => ({
      name,
      on: { mayFetch: () => void notified.push(name) },
    });
    const host = new ComponentHost([
      createListener('first'),
      { name: 'second', on: { mayFetch: broken } },
      createListener('third'),
    ]);
    const logEvents: string[] = [];
    const turn = { log: (_level: string, event: string) => logEvents.push(event) };
    host.emit(turn as never, {
      kind: 'mayFetch',
    });
    expect(notified).toEqual(['first', 'third']);
    expect(logEvents).toEqual(['component-error']);
  });
});
