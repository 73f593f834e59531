import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import type { Link } from '../../../../src/protocol/link-state.ts';
import { EPOCH, TestReplica } from '../builders.ts';

const getLink = (subject: TestReplica, id: LinkId): Link => subject.replica.core.links.get(id) as Link;

describe('pings', () => {
  test('measure the round trip and the clock offset', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const [ping] = subject.sent('ping');
    subject.now = 30;
    subject.receive(link, { type: 'pong', id: ping?.id ?? 0, clock: EPOCH + 2_015 });
    expect(getLink(subject, link).rttMs).toBe(30);
    // The neighbour read its clock halfway through the round trip, after 15 ms.
    expect(getLink(subject, link).clock.lead).toBe(EPOCH + 2_000);
  });

  test('measure the round trip of a pong that arrives after the next ping', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const [first] = subject.sent('ping');
    subject.advance(5_000);
    const [second] = subject.sent('ping');
    subject.now = 6_000;
    subject.receive(link, { type: 'pong', id: first?.id ?? 0, clock: EPOCH });
    expect(getLink(subject, link).rttMs).toBe(6_000);
    subject.receive(link, { type: 'pong', id: second?.id ?? 0, clock: EPOCH });
    expect(getLink(subject, link).rttMs).toBe(6_000);
  });

  test('ignore a pong that matches no ping', () => {
    const subject = new TestReplica();
    const link = subject.connect('A');
    const [ping] = subject.sent('ping');
    const unknownId = (ping?.id ?? 0) + 1;
    subject.receive(link, { type: 'pong', id: unknownId, clock: EPOCH + 1e9 });
    expect(getLink(subject, link).rttMs).toBeNull();
    expect(getLink(subject, link).clock.lead).toBe(EPOCH);
  });

  test('are answered with the wall clock', () => {
    const subject = new TestReplica();
    subject.skew = 99;
    const link = subject.connect('A');
    subject.receive(link, { type: 'ping', id: 5, clock: EPOCH });
    expect(subject.sent('pong')).toEqual([{ type: 'pong', id: 5, clock: EPOCH + 99 }]);
  });

  test('close a silent link and keep an active one', () => {
    const subject = new TestReplica();
    const silent = subject.connect('A');
    const active = subject.connect('B');
    for (let i = 0; i < 4; i++) {
      subject.advance(5_000);
      subject.receive(active, { type: 'same', round: 1 });
    }
    expect(subject.closes).toEqual([silent]);
  });
});

describe('clocks', () => {
  test('logs clock skew once a minute', () => {
    const subject = new TestReplica();
    const links = ['A', 'B'].map((letter) => subject.connect(letter, { hello: { clock: EPOCH + 40_000 } }));
    for (let i = 0; i < 29; i++) {
      subject.advance(2_000);
      for (const link of links) subject.receive(link, { type: 'same', round: 1 });
    }
    expect(subject.logEvents.filter((note) => note === 'clock-skew')).toHaveLength(1);
    subject.advance(5_000);
    expect(subject.logEvents.filter((note) => note === 'clock-skew')).toHaveLength(2);
  });
});

describe('the distance of a new link with a slow round trip', () => {
  function measure(subject: TestReplica, rttMs: number, options = {}) {
    const link = subject.connect('A', options);
    const [ping] = subject.sent('ping', link);
    subject.advance(rttMs);
    subject.receive(link, { type: 'pong', id: ping?.id ?? 0, clock: EPOCH });
    return link;
  }

  test.each([
    { earlierMs: 1, isClosed: true, seemsFar: false },
    { earlierMs: 1, isClosed: false, seemsFar: false },
    { earlierMs: 200, isClosed: true, seemsFar: true },
  ])('follows that of the earlier link: %j', ({ earlierMs, isClosed, seemsFar }) => {
    const subject = new TestReplica();
    const earlier = measure(subject, earlierMs, { direction: 'in' });
    if (isClosed) subject.handle({ kind: 'linkClosed', link: earlier, reason: 'gone' });
    const link = measure(subject, 200, { direction: 'in' });
    expect(getLink(subject, link).distance.seemsFar).toBe(seemsFar);
  });
});
