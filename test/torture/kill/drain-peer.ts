import { eventually } from '../../tools/eventually.ts';
import type { KillTestbed, PeerSlot } from './testbed.ts';

const TIMEOUT_MS = 20_000;

/**
 * Moves clients off a peer and waits until all other peers have its writes. Call this before wiping the peer
 * or evicting it from the cluster. Without this step, a write that exists only on the drained peer would be
 * lost, or would reappear later as a new write.
 */
export async function drainPeer(testbed: KillTestbed, slot: PeerSlot): Promise<void> {
  slot.isOpen = false;
  await eventually('no call is in flight', () => slot.calls === 0, { withinMs: TIMEOUT_MS });
  const { name } = slot.peer;
  await eventually(`all other peers have the writes of ${name}`, () => isReplicated(testbed, slot), {
    withinMs: TIMEOUT_MS,
    everyMs: 100,
  });
}

async function isReplicated(testbed: KillTestbed, slot: PeerSlot): Promise<boolean> {
  const { buckets } = await testbed.status(slot);
  for (const other of testbed.running.filter((one) => one !== slot)) {
    const theirs = (await testbed.status(other)).buckets;
    for (const [name, { vector }] of Object.entries(buckets)) {
      if (!covers(theirs[name]?.vector ?? {}, vector)) return false;
    }
  }
  return true;
}

/**
 * Whether `outer` includes every write in `inner`. Both version vectors use the format of `status`, which has
 * ranges such as `1-5,7-9` for each writer id.
 */
function covers(outer: Readonly<Record<string, string>>, inner: Readonly<Record<string, string>>): boolean {
  return Object.entries(inner).every(([writerId, text]) => {
    const ranges = parseRanges(outer[writerId] ?? '');
    return parseRanges(text).every(([lo, hi]) => ranges.some(([from, to]) => from <= lo && hi <= to));
  });
}

const parseRanges = (text: string): [lo: number, hi: number][] =>
  text === '' ? [] : text.split(',').map((range) => range.split('-').map(Number) as [number, number]);
