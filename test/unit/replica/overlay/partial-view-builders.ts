import type { PeerId } from '../../../../src/model/base/ids.ts';
import { activeLinks } from '../../../../src/replica/core/replica-core.ts';
import type { PeerAddress } from '../../../../src/protocol/messages.ts';
import { EPOCH, peerId, TestReplica } from '../builders.ts';

export const LETTERS = Array.from('ABCDEFGHIJKLNOPQRSTUVWXYZ');

export const buildAddress = (name: string): PeerAddress => ({
  url: `http://${name.toLowerCase()}:1`,
  id: peerId(name),
  name,
});

/** Builds addresses of peers that do not exist. */
export const buildFakeAddresses = (from: number, count: number): PeerAddress[] =>
  Array.from({ length: count }, (_, i) => buildFakeAddress(from + i));

export function buildFakeAddress(n: number): PeerAddress {
  return {
    url: `http://10.0.${Math.floor(n / 256)}.${n % 256}:1`,
    id: String(n).padStart(21, 'x') as PeerId,
    name: 'absent',
  };
}

/** Settings that make pings so rare that a test does not have to answer them. */
export const RARE_PINGS = { pingMs: 3_600_000, pingTimeoutMs: 3_600_000 };

/** Creates a replica in partial-view mode, with `count` neighbours that report a large cluster. */
export function createPartialView(
  count: number,
  settings: ConstructorParameters<typeof TestReplica>[0] = {},
  isDialable: (letter: string) => boolean = () => true,
): TestReplica {
  const subject = new TestReplica({
    links: 64,
    addresses: 512,
    fullMeshMaxPeers: 10,
    ...RARE_PINGS,
    ...settings,
  });
  for (const letter of LETTERS.slice(0, count)) {
    const url = isDialable(letter) ? buildAddress(letter).url : null;
    subject.connect(letter, { hello: { ...buildAddress(letter), url, partialViewPeers: 100, links: 5 } });
  }
  answerPings(subject);
  subject.now += 5_001;
  subject.handle({ kind: 'wake' });
  answerPings(subject);
  subject.clear();
  subject.dials.length = 0;
  return subject;
}

function answerPings(subject: TestReplica): void {
  for (const { id } of activeLinks(subject.replica.core)) {
    for (const ping of subject.sent('ping', id)) {
      subject.receive(id, { type: 'pong', id: ping.id, clock: EPOCH });
    }
  }
}

export const listNeighbourNames = (subject: TestReplica): string[] =>
  activeLinks(subject.replica.core).map(({ hello }) => hello?.name ?? '?');
export const listKnownUrls = (subject: TestReplica): string[] =>
  [...subject.replica.core.addresses.active()].map(({ record }) => record.url);
