import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.js';
import type { ReplicaReply } from '../../../../src/replica/core/inputs-and-effects.js';
import { goodbyes, helloOf, linked, peerId, Subject } from '../builders.js';

const A = 'http://a:1';

function requested(subject: Subject, kind: 'addPeer' | 'removePeer', what: string): ReplicaReply['outcome'] {
  const step =
    kind === 'addPeer'
      ? subject.take({ kind, request: 1, url: what })
      : subject.take({ kind, request: 1, target: what });
  return (step.replies[0] as ReplicaReply).outcome;
}

describe('removing a peer', () => {
  test('closes its link, keeps its dials and its addresses out, until it is added', () => {
    const subject = new Subject({ peers: [A] });
    subject.take({ kind: 'wake' });
    const link = subject.meet('A', { direction: 'out', url: A });
    const b = subject.meet('B');
    expect(requested(subject, 'removePeer', A)).toEqual({ kind: 'done' });
    expect(subject.closes).toEqual([link]);
    subject.take({ kind: 'linkClosed', link, reason: 'removed' });
    subject.say(b, { type: 'peers', addresses: [{ url: 'http://a2:1', id: peerId('A'), name: 'A' }] });
    const again = subject.meet('A');
    expect(goodbyes(subject, again)).toEqual(['PEER_REFUSED']);
    subject.take({ kind: 'linkClosed', link: again, reason: 'refused' });
    subject.pass(10_000);
    expect(subject.dials).toEqual([A]);
    requested(subject, 'addPeer', A);
    subject.pass(0);
    expect(subject.dials).toEqual([A, A]);
    subject.meet('A', { direction: 'out', url: A });
    expect(linked(subject)).toContain('A');
  });

  test('by id, of a peer that only ever dialled us', () => {
    const subject = new Subject();
    const link = subject.meet('A');
    requested(subject, 'removePeer', peerId('A'));
    expect(subject.closes).toEqual([link]);
    subject.take({ kind: 'linkClosed', link, reason: 'removed' });
    expect(goodbyes(subject, subject.meet('A'))).toContain('PEER_REFUSED');
  });

  test('while its dial is under way: it is turned away when it answers, and then known by its id', () => {
    const subject = new Subject({ peers: [A] });
    subject.take({ kind: 'wake' });
    const opened = subject.open({ direction: 'out', url: A });
    requested(subject, 'removePeer', A);
    expect(subject.closes).toEqual([]);
    // It calls itself otherwise than we do.
    subject.say(opened, helloOf('A', { url: 'http://127.0.0.1:1' }));
    expect(subject.closes).toEqual([opened]);
    subject.take({ kind: 'linkClosed', link: opened, reason: 'refused' });
    subject.clear();
    expect(goodbyes(subject, subject.meet('A'))).toEqual(['PEER_REFUSED']);
    subject.pass(60_000);
    expect(subject.dials).toEqual([A]);
  });

  test('that nobody knows is an error', () => {
    const subject = new Subject();
    for (const target of [A, peerId('A')]) {
      expect(requested(subject, 'removePeer', target)).toBeInstanceOf(RumeurError);
    }
    expect(requested(subject, 'removePeer', A)).toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('leaving', () => {
  test('says goodbye everywhere, dials nobody and refuses who comes', () => {
    const subject = new Subject({ peers: [A] });
    const [a, b] = [subject.meet('A'), subject.meet('B')] as const;
    subject.dials.splice(0);
    const step = subject.take({ kind: 'leave' });
    expect(goodbyes(subject)).toEqual(['LEAVING', 'LEAVING']);
    expect(step.closes.map(({ link }) => link)).toEqual([a, b]);
    subject.pass(60_000);
    expect(subject.dials).toEqual([]);
    const late = subject.open();
    expect(goodbyes(subject, late)).toEqual(['LEAVING']);
  });
});
