import { describe, expect, test } from '@jest/globals';
import type { LinkId } from '../../../../src/model/base/ids.ts';
import { activeLinks } from '../../../../src/replica/core/replica-core.ts';
import { takeGoodbyeCodes, TestReplica } from '../builders.ts';
import {
  buildAddress,
  createPartialView,
  LETTERS,
  buildFakeAddress,
  buildFakeAddresses,
  listNeighbourNames,
  RARE_PINGS,
} from './partial-view-builders.ts';

const meshSettings = { links: 64, addresses: 512, fullMeshMaxPeers: 10, ...RARE_PINGS };

/** Connects a new peer that reports having no other links. If `url` is null, that peer cannot be dialled. */
function join(subject: TestReplica, i: number, url: string | null = null): LinkId {
  return subject.connect('Z', {
    hello: { url, peer: buildFakeAddress(i).id, name: 'newcomer' },
  });
}

/** Returns a predicate under which only the neighbours named in `letters` can be dialled. */
const onlyDialable =
  (letters: string) =>
  (letter: string): boolean =>
    letters.includes(letter);

const countNeighbours = (subject: TestReplica, letters: string): number =>
  listNeighbourNames(subject).filter((name) => letters.includes(name)).length;

describe('switching to a partial view', () => {
  test('requires more than half of the neighbours to report a large cluster', () => {
    const subject = new TestReplica(meshSettings);
    const isPartialViewAfter = (...sizes: number[]): boolean => {
      for (const [i, partialViewPeers] of sizes.entries()) {
        const url = buildAddress(LETTERS[i] as string).url;
        subject.connect(LETTERS[i] as string, { direction: 'out', url, hello: { partialViewPeers } });
      }
      return subject.replica.core.isPartialView;
    };
    // Both calls start at the same letter, so the second adds only one neighbour: 1 of 2, then 2 of 3.
    expect(isPartialViewAfter(0, 100)).toBe(false);
    expect(isPartialViewAfter(0, 100, 100)).toBe(true);
  });

  test('counts only neighbours that have stayed connected for a while', () => {
    const subject = new TestReplica(meshSettings);
    for (const letter of LETTERS.slice(0, 4)) subject.connect(letter, { hello: buildAddress(letter) });
    subject.advance(6_000);
    const links = Array.from({ length: 20 }, (_, i) => join(subject, i));
    for (const { id } of activeLinks(subject.replica.core).slice(4, 8)) {
      subject.receive(id, { type: 'shuffle', id: 1, hops: 0, partialViewPeers: 100, addresses: [] });
    }
    subject.advance(4_900);
    expect(subject.replica.core.isPartialView).toBe(false);
    for (const link of links.slice(0, 15)) subject.handle({ kind: 'linkClosed', link, reason: 'gone' });
    subject.advance(200);
    expect(subject.replica.core.isPartialView).toBe(false);
    for (let i = 0; i < 20; i++) join(subject, 100 + i);
    subject.advance(4_900);
    expect(subject.replica.core.isPartialView).toBe(false);
    subject.advance(200);
    expect(subject.replica.core.isPartialView).toBe(true);
  });
});

describe('links to peers that cannot be dialled', () => {
  test('do not displace other links, because only two of them count towards the target number of links', () => {
    const subject = createPartialView(12, {}, onlyDialable('ABCDEF'));
    subject.advance(30_000);
    expect(listNeighbourNames(subject)).toHaveLength(12);
    expect(countNeighbours(subject, 'ABCDEF')).toBe(6);
  });

  test('are closed when the link limit is exceeded, except for the two oldest', () => {
    const subject = createPartialView(20, {}, onlyDialable('EFGHJK'));
    subject.advance(60_000);
    expect(listNeighbourNames(subject)).toHaveLength(12);
    expect(countNeighbours(subject, 'EFGHJK')).toBe(6);
    expect(listNeighbourNames(subject)).toEqual(expect.arrayContaining(['A', 'B']));
  });

  test('do not stop a peer from dialling more neighbours', () => {
    const subject = createPartialView(9, {}, onlyDialable('A'));
    const [a] = activeLinks(subject.replica.core);
    subject.receive(a?.id as LinkId, { type: 'peers', addresses: buildFakeAddresses(0, 10) });
    subject.advance(1);
    // The replica aims for six links. The one neighbour that can be dialled counts towards that target. Of
    // the eight neighbours that cannot be dialled, only two count. The replica therefore dials three more
    // peers.
    expect(subject.dials).toHaveLength(3);
  });

  test('can be displaced by newer undialable peers and by dialable peers', () => {
    const subject = createPartialView(12, {}, onlyDialable('ABCD'));
    subject.connect('Y', { hello: { ...buildAddress('Y'), links: 3 } });
    for (let i = 0; i < 100; i++) join(subject, i);
    expect(listNeighbourNames(subject)).toHaveLength(12);
    expect(listNeighbourNames(subject)).toEqual(expect.arrayContaining(['A', 'B', 'C', 'D', 'E', 'F', 'Y']));
    const displaced = takeGoodbyeCodes(subject).filter((code) => code === 'SURPLUS');
    expect(displaced.length).toBeLessThanOrEqual(17);
  });
});

test.each([null, 'http://newcomer:1'])(
  'a flood of new peers (url %s) cannot displace the two reserved undialable links',
  (url) => {
    const subject = createPartialView(10, {}, onlyDialable('ABCDEFGH'));
    subject.advance(20_000);
    for (let i = 0; i < 1_000; i++) {
      subject.now += 30;
      subject.handle({ kind: 'wake' });
      const advertised = url === null ? null : `${url}${i % 10}`;
      join(subject, i, advertised);
    }
    expect(listNeighbourNames(subject)).toEqual(expect.arrayContaining(['I', 'J']));
    expect(listNeighbourNames(subject).length).toBeGreaterThanOrEqual(8);
  },
);

test('admits an isolated peer even when no existing neighbour can be dialled', () => {
  const subject = createPartialView(12, {}, () => false);
  subject.connect('Z', { hello: { ...buildAddress('Z'), links: 0 } });
  expect(takeGoodbyeCodes(subject)).toEqual(['SURPLUS']);
  expect(listNeighbourNames(subject)).toContain('Z');
});
