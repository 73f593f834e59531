import { LogThrottle } from '../../model/base/log-throttle.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { STAMP_ZERO, stampMillis } from '../../model/timestamp.ts';
import type { Link } from '../../protocol/link-state.ts';
import { isDown, isEvicted, type MemberRecord } from '../../protocol/member-records.ts';
import type { Turn } from '../core/turn.ts';
import { describeAbsentPeer } from '../../model/base/absent-peer-hints.ts';

/** Logs membership changes, and throttles repeated warnings. */
export class MembershipLog {
  readonly #self: PeerId;
  readonly #logThrottle = new LogThrottle();

  constructor(self: PeerId) {
    this.#self = self;
  }

  refused(turn: Turn, link: Link, record: MemberRecord, reason: string): void {
    const from = link.hello?.peer ?? link.remote;
    const level = this.#logThrottle.level(from, `member that ${reason}`, turn.now);
    const message = `ignored a record of member ${record.name} from ${describeRemote(link)} because it ${reason}`;
    turn.log(level, 'member-refused', message, { peer: record.peer, from });
  }

  forgotten(turn: Turn, dropped: MemberRecord, winner: MemberRecord): void {
    const message = `dropped the record of member ${dropped.name} to make room for ${winner.name}`;
    turn.log('warn', 'member-forgotten', message, { peer: dropped.peer });
  }

  /**
   * Logs that a neighbour has sent an announcement under this peer's identity, although this peer has no
   * record of making that announcement.
   */
  unknownOwnRecord(turn: Turn, link: Link, record: MemberRecord): void {
    const from = link.hello?.peer ?? link.remote;
    const message = `${describeRemote(link)} sent an announcement under this peer's identity, but this peer never made it: this store was probably restored from an older copy`;
    const fields = { from, number: stampMillis(record.number) };
    turn.log(
      this.#logThrottle.level(from, 'own record', turn.now),
      'unknown-own-announcement',
      message,
      fields,
    );
  }

  changed(turn: Turn, previous: MemberRecord | undefined, next: MemberRecord): void {
    const before = previous && getState(previous);
    const after = getState(next);
    if (before === after) return;
    // This peer knows that it is up, so only its eviction is worth logging.
    if (next.peer === this.#self && after !== 'evicted') return;
    // A new peer receives the records of members that left before it joined.
    if (!before && after === 'evicted' && next.number > STAMP_ZERO) return;
    const name = `member ${next.name}`;
    const fields = { peer: next.peer, number: stampMillis(next.number) };
    const pickWarningLevel = (): 'warn' | 'debug' => this.#logThrottle.level(next.peer, after, turn.now);
    if (after === 'evicted') {
      turn.log(pickWarningLevel(), 'member-evicted', `${name} was evicted`, fields);
    } else if (!before) {
      turn.log('info', 'member-joined', `${name} has joined`, fields);
    } else if (before === 'evicted') {
      turn.log('info', 'member-returned', `${name} is back`, fields);
    } else if (after === 'down') {
      turn.log(pickWarningLevel(), 'member-down', `${name} is down`, {
        ...fields,
        fix: describeAbsentPeer(next.peer),
      });
    } else {
      turn.log('info', 'member-up', `${name} is up again`, fields);
    }
  }
}

const getState = (record: MemberRecord): 'evicted' | 'down' | 'up' => {
  if (isEvicted(record)) return 'evicted';
  if (isDown(record)) return 'down';
  return 'up';
};

const describeRemote = ({ hello, remote }: Link): string => hello?.name ?? remote;
