import type { BucketName } from '../../../src/model/base/ids.ts';
import { type Cell, isPermanent } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import { type Entry, isSameWrite } from '../../../src/model/entry.ts';
import { has, type Intervals } from '../../../src/model/base/intervals.ts';
import type { CellChange } from '../../../src/replica/state/store-interface.ts';
import type { ReplicaInput } from '../../../src/replica/core/inputs-and-effects.ts';
import { getMessageType } from '../../../simulator/sim-network.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { Violation } from '../violation.ts';
import { isSameDot } from './op-log.ts';

/** Checks that two different writes never have the same version. */
export function checkSameWrite(former: Entry, entry: Entry): void {
  if (isSameWrite(former, entry)) return;
  throw new Violation('writer-id', `${dotToText(entry)} of '${former.key}' is reused for a second write`);
}

/** Checks that a write replaces everything in its causal context (rule "per-write context"). */
export function checkContext(entry: Entry, before: Cell, after: Cell): void {
  const stays = before.find(
    (former) => entry.context?.covers(former) && after.some((other) => isSameDot(other, former)),
  );
  if (!stays) return;
  throw new Violation(
    'context',
    `${dotToText(entry)} has ${dotToText(stays)} in its context but does not replace it`,
  );
}

/**
 * Checks that no push message or delta brings back a write that the peer had already received and removed
 * (rule "permanent writer ids").
 * @param covered returns the sequence numbers that were in the peer's version vector before the current event
 */
export function checkRevived(
  peer: SimPeer,
  input: ReplicaInput,
  { bucket, before, after }: CellChange,
  covered: (name: BucketName, entry: Entry) => Intervals,
): void {
  if (input.kind !== 'received') return;
  if (input.messages.some(({ bytes }) => !CHECKED_TYPES.has(getMessageType(bytes)))) return;
  for (const entry of after) {
    if (!isPermanent(entry) || before.some((former) => isSameDot(former, entry))) continue;
    if (entry.writerId === peer.replica.core.writerId) continue;
    const wasCovered = has(covered(bucket, entry), entry.seq);
    if (!wasCovered) continue;
    const text = `${dotToText(entry)} of '${entry.key}' reappeared after it was covered and removed`;
    throw new Violation('revived', `${peer.url}: ${text}`);
  }
}

/** The check applies only to events that consist of these messages, none of which belongs to a repair. */
const CHECKED_TYPES: ReadonlySet<string> = new Set(['push', 'chunk', 'ping', 'pong', 'ack']);
