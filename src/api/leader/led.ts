import type { Deed, Verdict } from '../../data/deed.js';
import type { Leadership, Remains, Role } from '../../data/leadership.js';

/** A bucket with a leader, as the doors see it. */
export interface Led {
  readonly name: string;
  /** These two cost nothing, unlike `leadership`. */
  readonly role: Role;
  readonly leaderName: string | undefined;
  readonly leadership: Leadership;
  /** How long an answer is waited for unless told otherwise, milliseconds: some elections fit into it. */
  readonly patienceMs: number;
  /** @throws `NOT_LEADER`, `BUSY`, `TIMEOUT`: nothing was done; `UNKNOWN`: it may still be */
  ask(deed: Deed, withinMs?: number): Promise<Verdict>;
  /** Founds it anew, with this peer as its only voter. @throws `POLICY` while a majority is there, `CATCHING_UP` */
  refound(): Promise<Remains>;
}
