import type { LinkId } from '../../../../src/model/base/ids.ts';
import { EPOCH, peerId, TestReplica } from '../builders.ts';

export const X = peerId('X');

/** A replica with a neighbour X that the test controls, and other neighbours that answer every ping. */
export class Neighbourhood {
  readonly subject = new TestReplica({ links: 16 });
  readonly x: LinkId;
  readonly others: readonly LinkId[];

  constructor(...letters: string[]) {
    this.x = this.connectX();
    this.others = letters.map((letter) => this.subject.connect(letter));
    this.answerPings(this.others);
  }

  protected connectX(): LinkId {
    return this.subject.connect('X', { hello: { url: 'http://x:1' } });
  }

  /** Responds to the pending pings on these links. */
  answerPings(links: readonly LinkId[]): void {
    for (const link of links) {
      for (const ping of this.subject.sent('ping', link)) {
        this.subject.receive(link, { type: 'pong', id: ping.id, clock: EPOCH + this.subject.now });
      }
    }
  }

  /**
   * Advances time. Meanwhile, all dials fail, and every neighbour except X answers each probe with the value
   * that `heardMsAgo` returns.
   */
  advance(millis: number, heardMsAgo?: (link: LinkId) => number | null): void {
    const { subject } = this;
    const until = subject.now + millis;
    while (subject.now < until) {
      subject.advance(Math.min(100, until - subject.now));
      this.answerPings(this.others);
      if (heardMsAgo) this.#answerProbes(heardMsAgo);
      for (const url of subject.dials.splice(0)) {
        subject.handle({ kind: 'dialFailed', url, reason: 'refused' });
      }
    }
  }

  #answerProbes(heardMsAgo: (link: LinkId) => number | null): void {
    for (const link of this.others) {
      for (const { id, peer } of this.subject.sent('probe', link)) {
        this.subject.receive(link, { type: 'probed', id, peer, heardMsAgo: heardMsAgo(link) });
      }
    }
  }

  /** Closes the link to X. */
  disconnectX(): void {
    this.subject.handle({ kind: 'linkClosed', link: this.x, reason: 'broken' });
  }

  get isSuspect(): boolean {
    return this.subject.replica.liveness.isSuspect(X);
  }

  get isDown(): boolean {
    return this.subject.replica.liveness.isDown(X);
  }
}
