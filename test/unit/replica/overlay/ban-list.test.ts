import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.js';
import { buildHello, peerId, TestReplica } from '../builders.js';
import { buildAddress, buildFakeAddress, RARE_PINGS } from './partial-view-builders.js';

const HOST = '10.0.0.7';

const newSubject = (peers: readonly string[] = []): TestReplica =>
  new TestReplica({ links: 64, addresses: 512, peers, ...RARE_PINGS });

interface RemotePeer {
  readonly letter?: string;
  readonly remote?: string;
  /** Selects one of many generated peer ids. */
  readonly number?: number;
}

function connectFrom(subject: TestReplica, { letter = 'A', remote = HOST, number }: RemotePeer = {}): LinkId {
  const peer = number === undefined ? peerId(letter) : buildFakeAddress(number).id;
  return subject.connect(letter, { remote: `${remote} port ${subject.now}`, hello: { peer } });
}

function isAdmitted(subject: TestReplica, link: LinkId): boolean {
  if (subject.closes.includes(link)) return false;
  return subject.replica.core.links.get(link)?.hello !== undefined;
}

const canConnect = (subject: TestReplica, remotePeer?: RemotePeer): boolean =>
  isAdmitted(subject, connectFrom(subject, remotePeer));

/** Violates the protocol, so that the replica closes the link. */
function violateProtocol(subject: TestReplica, link: LinkId): void {
  expect(isAdmitted(subject, link)).toBe(true);
  const secondHello = buildHello('A');
  subject.receive(link, secondHello);
  subject.handle({ kind: 'linkClosed', link, reason: 'ended' });
}

/**
 * Returns how long the replica keeps refusing a peer that retries every 500 ms. Once admitted, the peer
 * violates the protocol again, which starts its next ban.
 */
function measureBan(subject: TestReplica, remotePeer: RemotePeer): number {
  const begun = subject.now;
  for (;;) {
    const link = connectFrom(subject, remotePeer);
    if (isAdmitted(subject, link)) {
      violateProtocol(subject, link);
      return subject.now - begun;
    }
    subject.handle({ kind: 'linkClosed', link, reason: 'refused' });
    subject.now += 500;
  }
}

describe('a peer whose link was closed for abuse', () => {
  test('is refused with a code and a reason, for longer each time, while other peers are accepted', () => {
    const subject = newSubject();
    violateProtocol(subject, connectFrom(subject));
    subject.clear();
    const link = connectFrom(subject);
    expect(isAdmitted(subject, link)).toBe(false);
    expect(subject.sent('goodbye', link)).toMatchObject([
      {
        code: 'PEER_REFUSED',
        reason: 'this peer or its host is temporarily banned for abuse; try again in 1 s',
      },
    ]);
    expect(canConnect(subject, { letter: 'B' })).toBe(true);
    const pauses = Array.from({ length: 3 }, () => measureBan(subject, {}));
    expect(pauses).toEqual([1_000, 2_000, 4_000]);
  });

  test('is refused for at most ten minutes, and has one violation forgiven every ten minutes', () => {
    const subject = newSubject();
    for (let i = 0; i < 11; i++) {
      violateProtocol(subject, connectFrom(subject));
      subject.now += 600_000 - 1;
    }
    expect(canConnect(subject)).toBe(false);
    subject.now += 1;
    violateProtocol(subject, connectFrom(subject));
    subject.now += 20 * 600_000;
    violateProtocol(subject, connectFrom(subject));
    subject.now += 1_000;
    expect(canConnect(subject)).toBe(true);
  });

  test('is banned only on the offending host, so that an impostor on another host cannot lock it out', () => {
    const subject = newSubject();
    violateProtocol(subject, connectFrom(subject, { remote: '10.0.0.8' }));
    expect(canConnect(subject, { remote: '10.0.0.8' })).toBe(false);
    expect(canConnect(subject)).toBe(true);
  });

  test('is never refused if it was dialled at a configured address', () => {
    const subject = newSubject(['http://a:1']);
    subject.advance(1);
    for (let i = 0; i < 8; i++) {
      const options = { direction: 'out' as const, url: 'http://a:1', remote: `${HOST} port 1` };
      violateProtocol(subject, subject.connect('A', options));
    }
    expect(canConnect(subject)).toBe(true);
  });
});

describe('a host with many abusive peers', () => {
  function createWithViolations(violations: number): TestReplica {
    const subject = newSubject();
    for (let i = 0; i < violations; i++) {
      subject.now += 20_000;
      violateProtocol(subject, connectFrom(subject, { number: i }));
    }
    return subject;
  }

  test('is refused only briefly, because honest peers may share it', () => {
    const subject = createWithViolations(4);
    expect(canConnect(subject, { number: 100 })).toBe(true);
    for (const { violations, pause } of [
      { violations: 5, pause: 1_000 },
      { violations: 6, pause: 2_000 },
      { violations: 30, pause: 16_000 },
    ]) {
      expect(measureBan(createWithViolations(violations), { number: 200 })).toBe(pause);
    }
    const abused = createWithViolations(30);
    expect(canConnect(abused, { number: 300, remote: '10.0.0.8' })).toBe(true);
  });

  test.each(['127.0.0.1', '::1', '::ffff:127.0.0.1'])(
    'does not ban the loopback address %s, which may be a proxy',
    (remote) => {
      const subject = newSubject();
      for (let i = 0; i < 30; i++) violateProtocol(subject, connectFrom(subject, { number: i, remote }));
      violateProtocol(subject, connectFrom(subject, { remote }));
      expect(canConnect(subject, { remote })).toBe(false);
    },
  );

  test('still admits a peer that this peer has dialled successfully', () => {
    const subject = createWithViolations(30);
    const { url, id, name } = buildAddress('B');
    subject.replica.core.addresses.learn(url, id, name);
    expect(canConnect(subject, { letter: 'B' })).toBe(false);
    subject.advance(1);
    const found = subject.connect('B', { direction: 'out', url, remote: `${HOST} port 1` });
    expect(isAdmitted(subject, found)).toBe(true);
    subject.handle({ kind: 'linkClosed', link: found, reason: 'broken' });
    expect(canConnect(subject, { letter: 'B' })).toBe(true);
  });
});
