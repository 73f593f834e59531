import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { ReplicaReply } from '../../../../src/replica/core/inputs-and-effects.ts';
import { takeGoodbyeCodes, buildHello, listNeighbours, peerId, TestReplica } from '../builders.ts';

const A = 'http://a:1';

function sendRequest(
  subject: TestReplica,
  kind: 'addPeer' | 'removePeer',
  target: string,
): ReplicaReply['outcome'] {
  const step =
    kind === 'addPeer'
      ? subject.handle({ kind, request: 1, url: target })
      : subject.handle({ kind, request: 1, target });
  return (step.replies[0] as ReplicaReply).outcome;
}

describe('removing a peer', () => {
  test('closes its link, and refuses its dials and addresses until it is added again', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    const link = subject.connect('A', { direction: 'out', url: A });
    const b = subject.connect('B');
    expect(sendRequest(subject, 'removePeer', A)).toEqual({ kind: 'done' });
    expect(subject.closes).toEqual([link]);
    subject.handle({ kind: 'linkClosed', link, reason: 'removed' });
    subject.receive(b, { type: 'peers', addresses: [{ url: 'http://a2:1', id: peerId('A'), name: 'A' }] });
    const again = subject.connect('A');
    expect(takeGoodbyeCodes(subject, again)).toEqual(['PEER_REFUSED']);
    subject.handle({ kind: 'linkClosed', link: again, reason: 'refused' });
    subject.advance(10_000);
    expect(subject.dials).toEqual([A]);
    sendRequest(subject, 'addPeer', A);
    subject.advance(0);
    expect(subject.dials).toEqual([A, A]);
    subject.connect('A', { direction: 'out', url: A });
    expect(listNeighbours(subject)).toContain('A');
  });

  test('works by id for a peer that only connected inbound', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    sendRequest(subject, 'removePeer', peerId('A'));
    expect(subject.closes).toEqual([link]);
    subject.handle({ kind: 'linkClosed', link, reason: 'removed' });
    const again = subject.connect('A');
    expect(takeGoodbyeCodes(subject, again)).toContain('PEER_REFUSED');
  });

  test('refuses a peer whose dial is in progress, and then remembers its id', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'wake' });
    const opened = subject.open({ direction: 'out', url: A });
    sendRequest(subject, 'removePeer', A);
    expect(subject.closes).toEqual([]);
    // The remote peer advertises a URL that differs from the one that the replica dialled.
    subject.receive(opened, buildHello('A', { url: 'http://127.0.0.1:1' }));
    expect(subject.closes).toEqual([opened]);
    subject.handle({ kind: 'linkClosed', link: opened, reason: 'refused' });
    subject.clear();
    const again = subject.connect('A');
    expect(takeGoodbyeCodes(subject, again)).toEqual(['PEER_REFUSED']);
    subject.advance(60_000);
    expect(subject.dials).toEqual([A]);
  });

  test('fails for an unknown peer', () => {
    const subject = new TestReplica();
    for (const target of [A, peerId('A')]) {
      expect(sendRequest(subject, 'removePeer', target)).toBeInstanceOf(RumeurError);
    }
    expect(sendRequest(subject, 'removePeer', A)).toMatchObject({ code: 'NOT_FOUND' });
  });
});

describe('leaving', () => {
  test('sends goodbye on all links, stops dialling and refuses new links', () => {
    const subject = new TestReplica({ peers: [A] });
    const a = subject.connect('A');
    const b = subject.connect('B');
    subject.dials.splice(0);
    const step = subject.handle({ kind: 'leave' });
    expect(takeGoodbyeCodes(subject)).toEqual(['LEAVING', 'LEAVING']);
    expect(step.closes.map(({ link }) => link)).toEqual([a, b]);
    subject.advance(60_000);
    expect(subject.dials).toEqual([]);
    const late = subject.open();
    expect(takeGoodbyeCodes(subject, late)).toEqual(['LEAVING']);
  });

  test('does not warn about a dial that completes afterwards, as at the end of a short program', () => {
    const subject = new TestReplica({ peers: [A] });
    subject.handle({ kind: 'leave' });
    subject.logMessages.splice(0);
    subject.open({ direction: 'out', url: A });
    expect(subject.logMessages).toEqual([]);
  });
});
