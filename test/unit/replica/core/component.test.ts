import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { DigestExchange } from '../../../../src/replica/anti-entropy/digest-exchange.ts';
import { AntiEntropy } from '../../../../src/replica/anti-entropy/anti-entropy.ts';
import { Heartbeat } from '../../../../src/replica/overlay/heartbeat.ts';
import { Overlay } from '../../../../src/replica/overlay/overlay.ts';
import { Membership } from '../../../../src/replica/membership/membership.ts';
import { MembershipSync } from '../../../../src/replica/membership/membership-sync.ts';
import { Broadcast } from '../../../../src/replica/broadcast/broadcast.ts';
import { EagerPush } from '../../../../src/replica/broadcast/eager-push.ts';
import { Frame } from '../../../../src/protocol/frame/frame.ts';
import { ComponentHost } from '../../../../src/replica/core/component-host.ts';
import { Turn } from '../../../../src/replica/core/turn.ts';
import { RepairResponder } from '../../../../src/replica/repair/responder.ts';
import { Repair } from '../../../../src/replica/repair/repair.ts';
import { RollbackDetector } from '../../../../src/replica/writes/rollback-detector.ts';
import { RecordRetention } from '../../../../src/replica/writes/idempotency.ts';
import { BUCKET, formatMessageDots, op, push, TestReplica, vector } from '../builders.ts';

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
  const writes = [{ bucket: BUCKET, ops: [{ key: 'one', value: '1', ifVersion: null }] }];

  test.each([
    ['links', Heartbeat.prototype, 'onPing', ping],
    ['anti-entropy', DigestExchange.prototype, 'onDigest', digest],
    ['broadcast', EagerPush.prototype, 'onPush', push(op('a', 1, 1, 'x'))],
    ['repair', RepairResponder.prototype, 'enqueue', compare],
    ['membership', MembershipSync.prototype, 'onRoster', roster],
    ['writes', RollbackDetector.prototype, 'check', vectors],
  ])('stops the replica if it interrupts a message of %s', (_name, prototype, method, message) => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    jest.spyOn(prototype as unknown as Record<string, () => unknown>, method).mockImplementation(broken);
    expect(() => subject.receive(link, message)).toThrow('a mistake');
  });

  test.each([Overlay, AntiEntropy, Broadcast, Repair, Membership, RecordRetention])(
    'stops the replica if it interrupts a timer: %p',
    ({ prototype }) => {
      const subject = new TestReplica();
      jest.spyOn(prototype, 'wake').mockImplementation(broken);
      expect(() => subject.handle({ kind: 'wake' })).toThrow('a mistake');
    },
  );

  test('stops the replica if it interrupts a write', () => {
    const subject = new TestReplica();
    jest.spyOn(subject.bucket.policy, 'admit').mockImplementationOnce(broken);
    expect(() => subject.handle({ kind: 'writes', writes })).toThrow('a mistake');
  });

  test('stops the replica if it interrupts a request', () => {
    const subject = new TestReplica();
    jest.spyOn(Turn.prototype, 'log').mockImplementationOnce(broken);
    expect(() => subject.handle({ kind: 'addPeer', request: 1, url: 'http://a:1' })).toThrow('a mistake');
  });

  test('stops the replica if it interrupts an event listener or the end of a turn', () => {
    const host = new ComponentHost([{ name: 'broken', on: { mayFetch: broken }, end: broken }]);
    const turn = Object.create(Turn.prototype) as Turn;
    expect(() => host.emit(turn, { kind: 'mayFetch' })).toThrow('a mistake');
    expect(() => host.end(turn)).toThrow('a mistake');
  });

  test('fails only the write that is being validated', () => {
    const subject = new TestReplica();
    const neighbour = subject.connect('A');
    subject.clear();
    jest.spyOn(subject.bucket.policy, 'prepare').mockImplementationOnce(broken);
    expect(subject.handle({ kind: 'writes', writes }).writeOutcomes).toMatchObject([{ code: 'INTERNAL' }]);
    expect(subject.write(['two', 'x'])).toMatchObject([{ found: false }]);
    expect(formatMessageDots(subject.sent('push', neighbour))).toEqual(['m1']);
  });

  test.each([TypeError, Error])('closes only the link of the message that is being decoded: %p', (Kind) => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    subject.logEvents.length = 0;
    const message = push(op('a', 1, 1, 'x'));
    jest.spyOn(Frame, 'open').mockImplementationOnce(() => {
      throw new Kind('a mistake');
    });
    subject.receive(link, message);
    expect(subject.logEvents).toEqual(['link-refused']);
    expect(subject.closes).toEqual([link]);
    expectReplicating(subject);
  });
});
