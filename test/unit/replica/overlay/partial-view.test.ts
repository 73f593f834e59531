import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { createDialFailure } from '../../../../src/model/links/dial-failures.ts';
import { activeLinks } from '../../../../src/replica/core/replica-core.ts';
import { encodeMessage } from '../../../../src/protocol/codec.ts';
import type { PeerMessage } from '../../../../src/protocol/messages.ts';
import { takeGoodbyeCodes, peerId, TestReplica } from '../builders.ts';
import {
  buildAddress,
  createPartialView,
  listKnownUrls,
  LETTERS,
  buildFakeAddress,
  buildFakeAddresses,
  listNeighbourNames,
} from './partial-view-builders.ts';

const listLinkIds = (subject: TestReplica) =>
  activeLinks(subject.replica.core).map(({ id }) => id) as [LinkId, LinkId, ...LinkId[]];

describe('partial-view mode', () => {
  test('starts when most neighbours report a large cluster, but not merely because many addresses are gossiped', () => {
    const subject = new TestReplica({ links: 64, addresses: 512, fullMeshMaxPeers: 10 });
    subject.connect('A', { direction: 'out', url: 'http://a:1', hello: { partialViewPeers: 100 } });
    expect(subject.replica.core.isPartialView).toBe(true);
    const meshPeer = new TestReplica({ links: 64, addresses: 512, fullMeshMaxPeers: 10 });
    for (const letter of ['A', 'B', 'C']) {
      meshPeer.connect(letter, {
        direction: 'out',
        url: buildAddress(letter).url,
        hello: { partialViewPeers: letter === 'B' ? 100 : 0 },
      });
    }
    const [a] = activeLinks(meshPeer.replica.core);
    meshPeer.receive(a?.id as LinkId, { type: 'peers', addresses: buildFakeAddresses(0, 100) });
    expect(meshPeer.replica.core.isPartialView).toBe(false);
  });

  test('ends only when the cluster shrinks below four fifths of fullMeshMaxPeers', () => {
    const subject = new TestReplica({ links: 64, addresses: 512, fullMeshMaxPeers: 10 });
    const links = LETTERS.slice(0, 11).map((letter) =>
      subject.connect(letter, { hello: buildAddress(letter) }),
    );
    subject.advance(5_001);
    expect(subject.replica.core.isPartialView).toBe(true);
    const isPartialViewAfter = (losses: number): boolean => {
      for (let i = 0; i < losses; i++) {
        const link = links.pop() as LinkId;
        const { hello } = subject.replica.core.links.get(link) ?? {};
        subject.handle({ kind: 'removePeer', request: 1, target: hello?.peer ?? '' });
        subject.handle({ kind: 'linkClosed', link, reason: 'removed' });
      }
      return subject.replica.core.isPartialView;
    };
    // The losses add up: 8 of the 11 neighbours remain, and then 7.
    expect(isPartialViewAfter(3)).toBe(true);
    expect(isPartialViewAfter(1)).toBe(false);
  });

  test('never starts when discovery is off', () => {
    expect(createPartialView(12, { discovery: false }).replica.core.isPartialView).toBe(false);
  });
});

describe('the active view', () => {
  test.each([
    { dialCode: 'timeout', dials: 6 },
    { dialCode: 'refused', dials: 2 },
  ])(
    'refills immediately after links are lost, and with $dials dials after $dialCode',
    ({ dialCode, dials }) => {
      const subject = createPartialView(7);
      const [link] = listLinkIds(subject);
      subject.receive(link, { type: 'peers', addresses: buildFakeAddresses(0, 126) });
      subject.advance(1);
      expect(subject.dials).toEqual([]);
      for (const { id } of activeLinks(subject.replica.core).slice(0, 3)) {
        subject.handle({ kind: 'linkClosed', link: id, reason: 'broken' });
      }
      subject.advance(1);
      // The replica aims for six links and has four left, so it dials two peers.
      expect(subject.dials).toHaveLength(2);
      for (const url of subject.dials.splice(0)) {
        subject.handle({ kind: 'dialFailed', url, ...createDialFailure(dialCode) });
      }
      subject.advance(1);
      expect(subject.dials).toHaveLength(dials);
    },
  );

  test('refills while redials of lost neighbours are still pending', () => {
    const subject = createPartialView(7);
    for (const { id } of activeLinks(subject.replica.core).slice(0, 3)) {
      subject.handle({ kind: 'linkClosed', link: id, reason: 'broken' });
    }
    subject.advance(1_000);
    expect(subject.dials.splice(0)).toHaveLength(3);
    const [link] = listLinkIds(subject);
    subject.receive(link, { type: 'peers', addresses: buildFakeAddresses(0, 10) });
    subject.advance(0);
    expect(subject.dials).toHaveLength(2);
  });

  test('keeps some dial slots free for new peers after losing many neighbours', () => {
    const subject = createPartialView(20, { activeViewSize: 16 });
    for (const { id } of activeLinks(subject.replica.core).slice(1)) {
      subject.handle({ kind: 'linkClosed', link: id, reason: 'broken' });
    }
    subject.advance(1_000);
    expect(subject.dials.splice(0)).toHaveLength(8);
    const [link] = listLinkIds(subject);
    subject.receive(link, { type: 'peers', addresses: buildFakeAddresses(0, 10) });
    subject.advance(0);
    expect(subject.dials.filter((url) => url.startsWith('http://10.')).length).toBeGreaterThan(4);
  });

  test('dials one more address about once a minute, even when full', () => {
    const subject = createPartialView(7);
    const [link] = listLinkIds(subject);
    subject.receive(link, { type: 'peers', addresses: buildFakeAddresses(0, 10) });
    subject.advance(20_000);
    expect(subject.dials).toEqual([]);
    subject.advance(100_000);
    expect(subject.dials.length).toBeGreaterThanOrEqual(1);
    expect(subject.dials.length).toBeLessThanOrEqual(4);
  });

  test('gradually closes random surplus links', () => {
    const subject = createPartialView(12);
    expect(listNeighbourNames(subject)).toHaveLength(12);
    subject.advance(20_000);
    expect(listNeighbourNames(subject)).toHaveLength(8);
    expect(new Set(takeGoodbyeCodes(subject))).toEqual(new Set(['SURPLUS']));
    const neighbours = LETTERS.slice(0, 12).map(peerId);
    const suspects = neighbours.filter((peer) => subject.replica.liveness.isSuspect(peer));
    expect(suspects).toEqual([]);
  });

  test('when full, admits only peers that have no other links', () => {
    const subject = createPartialView(12);
    subject.connect('Y', { hello: { ...buildAddress('Y'), links: 1 } });
    expect(takeGoodbyeCodes(subject)).toEqual(['OVERLOADED']);
    // The refused peer receives other addresses to try.
    expect(subject.sent('peers').length).toBeGreaterThan(0);
    subject.connect('Z', { hello: { ...buildAddress('Z'), links: 0 } });
    expect(takeGoodbyeCodes(subject)).toEqual(['SURPLUS']);
    expect(listNeighbourNames(subject)).toContain('Z');
    expect(listNeighbourNames(subject)).toHaveLength(12);
  });

  test('limits how many links a flood of new peers can displace', () => {
    const subject = createPartialView(12);
    subject.advance(6_000);
    for (let i = 0; i < 200; i++) {
      const { url, id } = buildFakeAddress(i);
      subject.connect('Z', { hello: { url, peer: id, name: 'new' } });
    }
    // Some of these links are closed only because the replica has exceeded its target number of links.
    const displaced = takeGoodbyeCodes(subject).filter((code) => code === 'SURPLUS');
    expect(displaced.length).toBeLessThanOrEqual(24);
  });
});

describe('a shuffle', () => {
  const shuffle = (hops: number, count = 8): PeerMessage => ({
    type: 'shuffle',
    id: 70,
    hops,
    partialViewPeers: 100,
    addresses: buildFakeAddresses(500, count),
  });

  test('is relayed under a new id, and its response is relayed back', () => {
    const subject = createPartialView(2);
    const [a, b] = listLinkIds(subject);
    subject.receive(a, shuffle(1));
    const [sent] = subject.sent('shuffle', b);
    expect(sent).toMatchObject({ hops: 0, addresses: buildFakeAddresses(500, 8) });
    expect(listKnownUrls(subject)).toHaveLength(2);
    subject.receive(b, {
      type: 'shuffled',
      id: sent?.id ?? 0,
      partialViewPeers: 100,
      addresses: buildFakeAddresses(600, 3),
    });
    expect(subject.sent('shuffled', a)).toMatchObject([{ id: 70, addresses: buildFakeAddresses(600, 3) }]);
    // The replica does not store the addresses that it relays.
    expect(listKnownUrls(subject)).toHaveLength(2);
  });

  test('ends at the last hop, which stores the addresses and replies with the same number of addresses', () => {
    const subject = createPartialView(2);
    const [a, b] = listLinkIds(subject);
    subject.receive(b, { type: 'peers', addresses: buildFakeAddresses(0, 12) });
    subject.clear();
    subject.receive(a, shuffle(0, 4));
    const [answer] = subject.sent('shuffled', a);
    expect(answer?.addresses).toHaveLength(4);
    const shuffledUrls = buildFakeAddresses(500, 4).map(({ url }) => url);
    expect(listKnownUrls(subject)).toEqual(expect.arrayContaining(shuffledUrls));
    expect(subject.sent('shuffle')).toEqual([]);
  });

  test('is sent about every ten seconds, is under 1 kB, and adds the addresses of the response', () => {
    const subject = createPartialView(5);
    const [a] = listLinkIds(subject);
    subject.receive(a, { type: 'peers', addresses: buildFakeAddresses(0, 15) });
    subject.clear();
    subject.advance(15_000);
    const [first] = listLinkIds(subject).flatMap((link) =>
      subject.sent('shuffle', link).map((sent) => ({ link, sent })),
    );
    if (!first) throw new Error('no shuffle');
    const { link, sent } = first;
    expect(encodeMessage(sent).length).toBeLessThan(1_000);
    expect(sent.addresses).toHaveLength(8);
    expect(sent.addresses[0]).toEqual({ url: 'http://subject:1', id: peerId('M'), name: 'subject' });
    subject.receive(link, {
      type: 'shuffled',
      id: sent.id,
      partialViewPeers: 100,
      addresses: [buildAddress('W')],
    });
    expect(listKnownUrls(subject)).toContain('http://w:1');
  });

  test('ignores a response to an unknown shuffle', () => {
    const subject = createPartialView(2);
    const [a] = listLinkIds(subject);
    const answer: PeerMessage = {
      type: 'shuffled',
      id: 9,
      partialViewPeers: 0,
      addresses: buildFakeAddresses(0, 1),
    };
    subject.receive(a, answer);
    expect(listKnownUrls(subject)).toHaveLength(2);
  });
});

describe('the passive view', () => {
  test('keeps a random sample of both early and late addresses', () => {
    const subject = createPartialView(2);
    const [a] = listLinkIds(subject);
    for (let i = 0; i < 200; i++) subject.receive(a, { type: 'peers', addresses: buildFakeAddresses(i, 1) });
    const kept = buildFakeAddresses(0, 200).filter(({ url }) => listKnownUrls(subject).includes(url));
    expect(kept).toHaveLength(126);
    expect(kept.some(({ url }) => url === 'http://10.0.0.199:1')).toBe(true);
    const earlyUrls = buildFakeAddresses(0, 126).map(({ url }) => url);
    const keptEarly = kept.filter(({ url }) => earlyUrls.includes(url));
    expect(keptEarly.length).toBeGreaterThan(40);
  });

  test('drops a gossiped address after a failed dial, but never a configured one', () => {
    const subject = createPartialView(2, { peers: ['http://config:1'] });
    const [a] = listLinkIds(subject);
    subject.receive(a, { type: 'peers', addresses: buildFakeAddresses(0, 12) });
    for (let i = 0; i < 20; i++) {
      subject.advance(2_000);
      for (const url of subject.dials.splice(0)) {
        subject.handle({ kind: 'dialFailed', url, reason: 'refused' });
      }
    }
    expect(listKnownUrls(subject).filter((url) => url.startsWith('http://10.'))).toEqual([]);
    expect(listKnownUrls(subject)).toContain('http://config:1');
  });
});
