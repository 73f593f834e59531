import { stampAt } from '../../model/timestamp.js';
import { isBarred, type MemberRecord } from '../../protocol/member-records.js';
import { clockOffset } from '../core/clock-offset.js';
import type { Core } from '../core/core.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import { answering } from '../core/requests.js';
import type { Turn } from '../core/turn.js';
import { Announcer } from './durable-watermark-publisher.js';
import { evict } from './evictions.js';
import { ANNOUNCEMENTS_BEFORE_EVICTION, Members } from './members.js';
import { Roster } from './membership-sync.js';
import { Tombstones } from './tombstones.js';

/** How often the age of announcements is looked at, at least, milliseconds. */
const CHECK_MS = 60_000;

/** How long deletes are remembered: until every member has them (rules 10 to 12). */
export class Retention implements Part {
  readonly name = 'retention';
  readonly members: Members;
  readonly #core: Core;
  readonly #roster: Roster;
  readonly #announcer: Announcer;
  /** When the age of announcements is looked at next. */
  #checkAt: number | undefined;
  readonly #tombstones: Tombstones;
  readonly handlers: Handlers;
  readonly inputs: Inputs;
  readonly on: Listeners;

  constructor(core: Core, stored: readonly MemberRecord[]) {
    const members = new Members(core, stored, {
      markedDown: (turn, record) => roster.publishMark(turn, record),
      contradicted: (turn) => announcer.contradicted(turn.now),
    });
    const roster = new Roster(core, members);
    const announcer = new Announcer(core, members, roster);
    this.#core = core;
    this.members = core.members = members;
    this.#roster = roster;
    this.#announcer = announcer;
    this.#tombstones = new Tombstones(core, members, roster, announcer);
    this.handlers = {
      roster: (turn, link, message) => roster.roster(turn, link, message),
      members: (turn, link, message) => roster.members(turn, link, message),
    };
    this.inputs = {
      evict: answering((turn, { target }) => roster.publish(turn, evict(core, members, turn, target))),
      flushed: (turn, { mark }) => announcer.flushed(turn, mark),
    };
    this.on = {
      linked: (turn, { link }) => roster.ask(turn, link),
      unlinked: (turn, { link }) => roster.linkDown(turn, link.id),
      membersDiffer: (turn, { link }) => roster.ask(turn, link),
      down: (turn, { peer }) => members.markDown(turn, peer),
      readmitted: (turn, { peer }) => {
        const record = members.get(peer);
        if (record && isBarred(record)) roster.publish(turn, members.decide(turn, record, 'readmittedAt'));
      },
    };
  }

  wake(turn: Turn): void {
    this.#roster.wake(turn);
    if (this.#core.isWhole) this.#announcer.wake(turn);
    this.#evictSilent(turn);
    if (this.#core.isWhole) this.#tombstones.wake(turn);
  }

  /** Evicts members that have fallen silent for so long that they will not come back. */
  #evictSilent(turn: Turn): void {
    const { evictAfterMs, maxClockDriftMs } = this.#core.options;
    const often = evictAfterMs / ANNOUNCEMENTS_BEFORE_EVICTION;
    // Who has only begun to listen cannot tell who is silent.
    this.#checkAt ??= turn.now + often;
    if (turn.now < this.#checkAt) return;
    this.#checkAt = turn.now + Math.min(CHECK_MS, often);
    // By a clock that is off, all others seem old.
    if (Math.abs(clockOffset(this.#core, turn)) > maxClockDriftMs) return;
    const last = stampAt(turn.wall - evictAfterMs);
    for (const record of this.members.counted())
      if (record.number <= last && !this.members.isFirm(record.peer)) this.members.evict(turn, record);
  }

  nextWakeAt(now: number): number {
    const checkAt = this.members.size > 0 ? (this.#checkAt ?? 0) : Infinity;
    const first = Math.min(this.#roster.nextWakeAt(), checkAt);
    if (!this.#core.isWhole) return first;
    return Math.min(first, this.#announcer.nextWakeAt(), this.#tombstones.nextWakeAt(now));
  }
}
