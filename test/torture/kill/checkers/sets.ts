import type { Random } from '../../../../src/model/base/random.ts';
import type { Attempt, TestbedCaller } from '../clients.ts';
import type { PeerDump } from '../peer-dump.ts';
import { type PolicyChecker, isAcked, isRefused, upsert } from './checker.ts';

const KEYS = 5;
const MEMBERS = 12;
/**
 * The fraction of operations that target a single-writer member: a set member that only one peer ever adds.
 * When that peer removes the member, it has seen every addition, so the checker knows that the member must be
 * gone.
 */
const SINGLE_WRITER_SHARE = 0.6;
const REMOVALS = 0.4;

interface History {
  readonly adds: Attempt[];
  readonly removals: Attempt[];
}

/**
 * Adds and removes set members. A member must remain in the set unless a removal has observed every addition
 * of that member.
 */
export class SetChecker implements PolicyChecker {
  readonly #sets = new Map<string, Map<string, History>>();

  async act(caller: TestbedCaller, random: Random): Promise<void> {
    const key = `set${random.integer(0, KEYS - 1)}`;
    const number = random.integer(0, MEMBERS - 1);
    const member =
      random.float() < SINGLE_WRITER_SHARE ? `of ${caller.slot.peer.name} ${number}` : `of all ${number}`;
    const isRemoval = random.float() < REMOVALS;
    const attempt = await caller.call(isRemoval ? 'srem' : 'sadd', key, member, { bucket: 'tags' });
    if (isRefused(attempt)) return;
    const members = upsert(this.#sets, key, () => new Map<string, History>());
    const { adds, removals } = upsert(members, member, () => ({ adds: [], removals: [] }));
    if (isRemoval) removals.push(attempt);
    else adds.push(attempt);
  }

  check({ rows }: PeerDump): string[] {
    const violations = [...rows.tags.keys()]
      .filter((key) => !this.#sets.has(key))
      .map((key) => `${key}: never written`);
    for (const [key, members] of this.#sets) {
      const current = new Set((rows.tags.get(key)?.value ?? []) as string[]);
      for (const member of current) {
        if (!members.has(member)) violations.push(`set ${key}: ${member} was never written`);
      }
      for (const [member, history] of members) {
        const isMember = current.has(member);
        if (!isMember && mustBeMember(history)) violations.push(`set ${key}: lost ${member}`);
        if (isMember && mustBeGone(history)) violations.push(`set ${key}: ${member} was removed and is back`);
      }
    }
    return violations;
  }
}

/**
 * Whether the member must be in the set. That is certain if an acknowledged addition started after all
 * removals had ended.
 */
function mustBeMember({ adds, removals }: History): boolean {
  const removedAt = Math.max(-Infinity, ...removals.map(({ end }) => end));
  return adds.some((add) => isAcked(add) && add.start > removedAt);
}

/**
 * Whether the member must be absent from the set. That is certain if an acknowledged removal started after
 * all additions had finished, and all of those operations ran on the same peer.
 */
const mustBeGone = ({ adds, removals }: History): boolean =>
  removals.some(
    (removal) =>
      isAcked(removal) &&
      adds.every(
        ({ slot, generation, end }) =>
          slot === removal.slot && generation === removal.generation && end < removal.start,
      ),
  );
