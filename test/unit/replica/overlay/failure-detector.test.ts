import { describe, expect, test } from '@jest/globals';
import type { LinkId, PeerSessionId } from '../../../../src/model/base/ids.ts';
import { id, peerId } from '../builders.ts';
import { Neighbourhood, X } from './neighbourhood.ts';

// The callback of `fixture.advance` answers probes: the milliseconds since a neighbour heard from X, or null.

describe('suspecting a neighbour', () => {
  test('starts after two unanswered pings, and ends with any message', () => {
    const fixture = new Neighbourhood();
    fixture.subject.now = 20;
    fixture.answerPings([fixture.x]);
    // The next ping is sent 5 s after the pong. The minimum timeout is 1 s.
    fixture.advance(6_000);
    expect(fixture.subject.sent('ping', fixture.x)).toHaveLength(2);
    fixture.advance(999);
    expect(fixture.isSuspect).toBe(false);
    fixture.advance(1);
    expect(fixture.isSuspect).toBe(true);
    fixture.subject.receive(fixture.x, { type: 'same', round: 1 });
    expect(fixture.isSuspect).toBe(false);
    expect(fixture.subject.closes).toEqual([]);
  });

  test('starts later when round trips are long', () => {
    const fixture = new Neighbourhood();
    fixture.advance(800);
    fixture.answerPings([fixture.x]);
    // The timeout is 2,400 ms: the round-trip time of 800 ms, plus four times a margin of 400 ms.
    // The next ping follows after 50 ms, because the distance of the link is still unknown.
    fixture.advance(50 + 2 * 2_400 - 1);
    expect(fixture.isSuspect).toBe(false);
    fixture.advance(1);
    expect(fixture.isSuspect).toBe(true);
  });

  test('does not count the time during which this peer is paused', () => {
    const fixture = new Neighbourhood();
    fixture.answerPings([fixture.x]);
    fixture.advance(5_100);
    fixture.subject.now += 60_000;
    fixture.subject.handle({ kind: 'wake' });
    fixture.advance(900);
    expect(fixture.isSuspect).toBe(false);
    expect(fixture.subject.closes).toEqual([]);
    // After the pause, the usual ping timeout applies again.
    fixture.advance(1_100);
    expect(fixture.isSuspect).toBe(true);
  });

  test.each([
    [undefined, true],
    ['LEAVING', false],
    ['OVERLOADED', false],
  ])('after a link closes with goodbye code %s, isSuspect is %s', (code, expected) => {
    const fixture = new Neighbourhood('A');
    if (code !== undefined) fixture.subject.receive(fixture.x, { type: 'goodbye', code, reason: 'bye' });
    fixture.disconnectX();
    expect(fixture.isSuspect).toBe(expected);
  });
});

describe('a peer whose link has closed', () => {
  test('is declared down after pingTimeoutMs of silence, failed dials and three negative probe responses', () => {
    const fixture = new Neighbourhood('A', 'B', 'C', 'D');
    fixture.advance(300);
    fixture.disconnectX();
    fixture.subject.advance(0);
    const asked = fixture.others.filter((link) => fixture.subject.sent('probe', link).length === 1);
    expect(asked).toHaveLength(3);
    fixture.advance(14_600, () => null);
    expect(fixture.isSuspect).toBe(true);
    expect(fixture.isDown).toBe(false);
    fixture.advance(2_500, () => 14_000);
    expect(fixture.isSuspect).toBe(false);
    expect(fixture.isDown).toBe(true);
    expect(fixture.subject.logEvents.filter((note) => note === 'peer-down')).toHaveLength(1);
    // A new connection from peer X clears its down state, even if X has restarted in the meantime.
    fixture.subject.connect('X', { hello: { session: id('n') as PeerSessionId } });
    expect(fixture.isSuspect).toBe(false);
    expect(fixture.isDown).toBe(false);
  });

  test('is not declared down while any neighbour still hears from it', () => {
    const fixture = new Neighbourhood('A', 'B', 'C');
    fixture.disconnectX();
    const [, witness] = fixture.others;
    fixture.advance(100_000, (link) => (link === witness ? 4_000 : null));
    expect(fixture.isSuspect).toBe(true);
    expect(fixture.isDown).toBe(false);
    fixture.advance(20_000, () => null);
    expect(fixture.isDown).toBe(true);
  });

  test('is not down while a dial to it is still pending', () => {
    const fixture = new Neighbourhood('A');
    fixture.disconnectX();
    const { subject } = fixture;
    // The dial never completes or fails.
    for (let i = 0; i < 200; i++) {
      subject.advance(100);
      fixture.answerPings(fixture.others);
    }
    expect(fixture.isSuspect).toBe(true);
    expect(fixture.isDown).toBe(false);
  });
});

test('closes a silent link if other peers have heard from that neighbour since its pong was due', () => {
  const fixture = new Neighbourhood('A');
  fixture.subject.now = 20;
  fixture.answerPings([fixture.x]);
  fixture.advance(7_000 - 20, () => 0);
  expect(fixture.subject.closes).toEqual([]);
  fixture.advance(1_100, () => 0);
  expect(fixture.subject.closes).toEqual([fixture.x]);
  expect(fixture.subject.logEvents).toContain('link-broken');
});

describe('responding to a probe', () => {
  const probeFor = (fixture: Neighbourhood, peer: string): unknown => {
    const [link] = fixture.others as [LinkId];
    fixture.subject.clear();
    fixture.subject.receive(link, { type: 'probe', id: 9, peer: peerId(peer) });
    return fixture.subject.sent('probed', link);
  };

  test('reports the last contact, and pings the target', () => {
    const fixture = new Neighbourhood('A');
    fixture.advance(1_300);
    expect(probeFor(fixture, 'X')).toEqual([{ type: 'probed', id: 9, peer: X, heardMsAgo: 1_300 }]);
    expect(fixture.subject.sent('ping', fixture.x)).toHaveLength(1);
    fixture.subject.receive(fixture.x, { type: 'same', round: 1 });
    expect(probeFor(fixture, 'X')).toEqual([{ type: 'probed', id: 9, peer: X, heardMsAgo: 0 }]);
    expect(fixture.subject.sent('ping', fixture.x)).toHaveLength(0);
  });

  test('handles an unknown peer, a lost peer and this peer as the target', () => {
    const fixture = new Neighbourhood('A');
    expect(probeFor(fixture, 'Q')).toMatchObject([{ heardMsAgo: null }]);
    expect(probeFor(fixture, 'M')).toMatchObject([{ heardMsAgo: 0 }]);
    fixture.advance(200);
    fixture.disconnectX();
    fixture.advance(500);
    expect(probeFor(fixture, 'X')).toMatchObject([{ heardMsAgo: 700 }]);
  });

  test('ignores a late probe response', () => {
    const fixture = new Neighbourhood('A');
    const [link] = fixture.others as [LinkId];
    const { subject } = fixture;
    fixture.disconnectX();
    subject.advance(0);
    const [probe] = subject.sent('probe', link);
    subject.advance(2_100);
    const late = { type: 'probed', id: probe?.id ?? 0, peer: X, heardMsAgo: 0 } as const;
    subject.receive(link, late);
    expect(fixture.isSuspect).toBe(true);
  });
});
