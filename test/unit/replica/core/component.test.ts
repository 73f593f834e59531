import { afterEach, describe, expect, jest, test } from '@jest/globals';
import type { Message } from '../../../../src/protocol/messages.js';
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
import { BUCKET, dotsIn, op, push, Subject, vector } from '../builders.js';

afterEach(() => void jest.restoreAllMocks());

const broken = (): never => {
  throw new TypeError('a mistake');
};

/** What is written here goes out, and what others write comes in. */
function expectLife(subject: Subject): void {
  const other = subject.meet('B');
  subject.clear();
  expect(subject.write(['here', 'x'])).toMatchObject([{ found: false }]);
  subject.pass(100);
  expect(subject.sent('push', other)).toHaveLength(1);
  subject.say(other, push(op('b', 1, 1, 'there')));
  expect(subject.covered).toContain('b:1-1');
}

describe('a mistake of ours', () => {
  const ping: Message = { type: 'ping', id: 1, clock: 0 };
  const compare: Message = { type: 'compare', request: 1, n: 0, bucket: BUCKET, blocks: [] };
  const roster: Message = { type: 'roster', full: true, members: [] };
  const digest: Message = { type: 'digest', round: 1, buckets: [], membersHash: new Uint8Array(16) };
  const vectors: Message = { type: 'vectors', reply: false, buckets: [[BUCKET, vector('a:1-1')]] };

  test.each([
    ['links', Heartbeat.prototype, 'onPing', ping],
    ['anti-entropy', DigestExchange.prototype, 'digest', digest],
    ['broadcast', EagerPush.prototype, 'receive', push(op('a', 1, 1, 'x'))],
    ['repair', RepairResponder.prototype, 'enqueue', compare],
    ['membership', MembershipSync.prototype, 'onRoster', roster],
    ['writes', RollbackDetector.prototype, 'check', vectors],
  ])('in %s costs a message, and ten of them the link', (_name, prototype, method, message) => {
    const subject = new Subject();
    const link = subject.meet('A');
    subject.notes.length = 0;
    const spy = jest
      .spyOn(prototype as unknown as Record<string, () => unknown>, method)
      .mockImplementation(broken);
    subject.say(link, message);
    expect([subject.notes, subject.closes]).toEqual([['component-error'], []]);
    for (let i = 0; i < 10; i++) subject.say(link, message);
    expect(subject.closes).toEqual([link]);
    spy.mockRestore();
    expectLife(subject);
  });

  test.each([Overlay, AntiEntropy, Broadcast, Repair, Membership, WritePath])(
    'in what is due costs that, for a second: %p',
    ({ prototype }) => {
      const subject = new Subject();
      subject.meet('A');
      subject.notes.length = 0;
      const wake = jest.spyOn(prototype, 'wake').mockImplementation(broken);
      jest.spyOn(prototype, 'nextWakeAt').mockReturnValue(0);
      subject.pass(2_500);
      expect(wake).toHaveBeenCalledTimes(3);
      expect(subject.notes.filter((event) => event === 'component-error')).toHaveLength(3);
      jest.restoreAllMocks();
      subject.pass(1_000);
      expectLife(subject);
    },
  );

  test('in a write costs that write', () => {
    const subject = new Subject();
    const other = subject.meet('A');
    subject.clear();
    const admit = jest.spyOn(subject.bucket.policy, 'admit').mockImplementationOnce(broken);
    expect(subject.write(['one', 'x'])).toMatchObject({ code: 'INTERNAL' });
    expect(admit).toHaveBeenCalledTimes(1);
    expect(subject.write(['two', 'x'])).toMatchObject([{ found: false }]);
    expect(dotsIn(subject.sent('push', other))).toEqual(['m2']);
  });

  test('costs nobody else what another part tells', () => {
    const heard: string[] = [];
    const hears = (name: string): Component => ({ name, on: { mayFetch: () => void heard.push(name) } });
    const parts = new ComponentHost([
      hears('first'),
      { name: 'second', on: { mayFetch: broken } },
      hears('third'),
    ]);
    const notes: string[] = [];
    parts.emit({ log: (_level: string, event: string) => notes.push(event) } as never, { kind: 'mayFetch' });
    expect([heard, notes]).toEqual([['first', 'third'], ['component-error']]);
  });
});
