import { describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import type { LinkId, PeerId } from '../../../../src/model/base/ids.js';
import type { PeerMessage } from '../../../../src/protocol/messages.js';
import { TestReplica } from '../builders.js';

/**
 * An honest replica that relays messages from hostile peers to an honest neighbour. The neighbour enforces
 * rate limits.
 */
class RelayFixture {
  readonly subject = new TestReplica({ links: 16 });
  readonly #neighbour = new TestReplica();
  readonly #toNeighbour = this.subject.connect('N');
  readonly #toSubject = this.#neighbour.connect('O');

  /** Connects a hostile peer that sends these messages and disconnects without a goodbye. */
  visit(...messages: PeerMessage[]): void {
    const link: LinkId = this.subject.connect('S', { hello: { peer: nanoid<PeerId>() } });
    for (const message of messages) this.subject.receive(link, message);
    this.subject.handle({ kind: 'linkClosed', link, reason: 'lost' });
  }

  /** Advances time, and delivers messages between the replica and its neighbour. */
  advance(millis: number): void {
    this.subject.advance(millis);
    this.#neighbour.advance(millis);
    for (const type of ['probe', 'shuffle', 'ping'] as const) {
      for (const message of this.subject.sent(type, this.#toNeighbour)) {
        this.#neighbour.receive(this.#toSubject, message);
      }
    }
    for (const type of ['probed', 'shuffled', 'pong'] as const) {
      for (const message of this.#neighbour.sent(type, this.#toSubject)) {
        this.subject.receive(this.#toNeighbour, message);
      }
    }
  }

  /** The closed links between the replica and its neighbour, regardless of which side closed them. */
  get closedLinks(): readonly LinkId[] {
    const closedBySubject = this.subject.closes.filter((link) => link === this.#toNeighbour);
    return [...this.#neighbour.closes, ...closedBySubject];
  }
}

describe('hostile peers cannot make a replica exceed the rate limits of its neighbour', () => {
  test('by connecting and disconnecting repeatedly', () => {
    const fixture = new RelayFixture();
    for (let i = 0; i < 400; i++) {
      fixture.visit();
      fixture.advance(10);
    }
    fixture.advance(5_000);
    expect(fixture.closedLinks).toEqual([]);
  });

  test('by sending floods of shuffles over new links', () => {
    const fixture = new RelayFixture();
    for (let i = 0; i < 20; i++) {
      const shuffles = Array.from({ length: 30 }, (_, id): PeerMessage => {
        return { type: 'shuffle', id, hops: 3, partialViewPeers: 0, addresses: [] };
      });
      fixture.visit(...shuffles);
      fixture.advance(50);
    }
    fixture.advance(1_000);
    expect(fixture.closedLinks).toEqual([]);
  });
});
