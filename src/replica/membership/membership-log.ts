import type { PeerId } from '../../model/base/ids.js';
import { stampMillis } from '../../model/timestamp.js';
import type { Link } from '../../protocol/link.js';
import { isDown, isEvicted, type MemberRecord } from '../../protocol/member-records.js';
import { LogThrottle } from '../core/rate-limits.js';
import type { Turn } from '../core/turn-context.js';

/** Logs membership changes, and throttles repeated warnings. */
export class MembershipLog {
  readonly #self: PeerId;
  readonly #logThrottle = new LogThrottle();

  constructor(self: PeerId) {
    this.#self = self;
  }

  refused(turn: Turn, link: Link, record: MemberRecord, why: string): void {
    const from = link.hello?.peer ?? link.remote;
    const level = this.#logThrottle.level(from, `member that ${why}`, turn.now);
    const message = `what ${describeRemote(link)} says of member ${record.name} ${why}`;
    turn.log(level, 'member-refused', message, { peer: record.peer, from });
  }

  forgotten(turn: Turn, victim: MemberRecord, winner: MemberRecord): void {
    const message = `member ${victim.name} is forgotten to make room for ${winner.name}`;
    turn.log('warn', 'member-forgotten', message, { peer: victim.peer });
  }

  /** An announcement of ours that we know nothing of. */
  forged(turn: Turn, link: Link, record: MemberRecord): void {
    const from = link.hello?.peer ?? link.remote;
    const message = `${describeRemote(link)} tells an announcement that this peer has not made: this store was restored from an older copy, or somebody made it up`;
    const fields = { from, number: stampMillis(record.number) };
    turn.log(
      this.#logThrottle.level(from, 'own record', turn.now),
      'unknown-own-announcement',
      message,
      fields,
    );
  }

  changed(turn: Turn, former: MemberRecord | undefined, next: MemberRecord): void {
    const [before, after] = [former && getState(former), getState(next)];
    if (before === after || (next.peer === this.#self && after !== 'evicted')) return;
    const name = `member ${next.name}`;
    const fields = { peer: next.peer, number: stampMillis(next.number) };
    const warn = (): 'warn' | 'debug' => this.#logThrottle.level(next.peer, after, turn.now);
    if (after === 'evicted')
      turn.log(warn(), 'member-evicted', `${name} was evicted: tombstones no longer wait for it`, fields);
    else if (!before) turn.log('info', 'member-joined', `${name} has joined: tombstones wait for it`, fields);
    else if (before === 'evicted')
      turn.log('info', 'member-returned', `${name} is back: tombstones wait for it again`, fields);
    else if (after === 'down')
      turn.log(warn(), 'member-down', `${name} is down: tombstones wait for it`, fields);
    else turn.log('info', 'member-up', `${name} is up again`, fields);
  }
}

const getState = (record: MemberRecord): 'evicted' | 'down' | 'up' =>
  isEvicted(record) ? 'evicted' : isDown(record) ? 'down' : 'up';

const describeRemote = ({ hello, remote }: Link): string => hello?.name ?? remote;
