/*
 * The context that a client receives with a read of siblings and sends back with a write.
 *
 * It is untrusted input. It only selects entries of the key that the writing peer already holds. The peer
 * builds the context and the stamp of the new write from those entries, and copies nothing from the client.
 */
import { digest128, toHex, utf8 } from '../base/bytes.js';
import { RumeurError } from '../base/errors.js';
import { type Cell, findByDot } from '../cell.js';
import { dotToText } from '../vector/dot.js';
import type { WriteContext } from '../write-op.js';
import { type Stamp, STAMP_ZERO } from '../timestamp.js';
import { VersionVector } from '../vector/version-vector.js';

/** Siblings that a context lists one by one. A context names more siblings than this by one hash. */
export const MAX_LISTED_SIBLINGS = 32;

export function greatestStamp(cell: Cell): Stamp {
  let greatest = STAMP_ZERO;
  for (const { stamp } of cell) if (stamp > greatest) greatest = stamp;
  return greatest;
}

/** Names the current entries of a key. The size does not depend on the history of the key. */
export function buildReadContext(cell: Cell): WriteContext {
  const [dots, stamp] = [new VersionVector(), greatestStamp(cell)];
  if (cell.length > MAX_LISTED_SIBLINGS) return { dots, stamp, hash: hashDots(cell) };
  for (const { origin, seq } of cell) dots.add(origin, seq, seq);
  return { dots, stamp };
}

const hashDots = (cell: Cell): string => toHex(digest128(utf8(cell.map(dotToText).join())));

/** The entries of `cell` that the context refers to. Does not validate the context. */
export const selectEntries = (cell: Cell, { dots, stamp, hash }: WriteContext): Cell =>
  cell.filter((entry) => (hash === undefined ? dots.covers(entry) : entry.stamp <= stamp));

/** Whether the peer has received every write that the context names. */
export function hasReceived(context: WriteContext, cell: Cell, vector: VersionVector): boolean {
  if (context.hash !== undefined) return hashDots(selectEntries(cell, context)) === context.hash;
  // The vector covers a local write only at the end of its turn.
  for (const [origin, set] of context.dots.minus(vector).entries()) {
    for (let i = 0; i < set.length; i += 2) {
      for (let seq = set[i] as number; seq <= (set[i + 1] as number); seq++)
        if (!findByDot(cell, { origin, seq })) return false;
    }
  }
  return true;
}

/**
 * Validates the context of a client and returns the entries that its write replaces.
 * @throws RumeurError `CATCHING_UP` if it names a write that this peer has not received; `PRECONDITION_FAILED` if it
 * names siblings by a hash that does not match; `ARGUMENT_INVALID` if its stamp is forged
 */
export function resolveContext(key: string, context: WriteContext, cell: Cell, vector: VersionVector): Cell {
  if (!hasReceived(context, cell, vector)) {
    const hint = 'read the key with its siblings at this peer, and write with that context';
    if (context.hash !== undefined)
      throw new RumeurError(
        'PRECONDITION_FAILED',
        `the siblings of '${key}' differ from those that were read`,
        { hint },
      );
    const message = `the context names writes of '${key}' that this peer has not received`;
    throw new RumeurError('CATCHING_UP', message, { hint: `try again later, or ${hint}` });
  }
  const selected = selectEntries(cell, context);
  // The stamp of a write that was replaced in the meantime is unknown here. The write never uses it.
  if (selected.length >= context.dots.count() && context.stamp > greatestStamp(selected)) {
    throw new RumeurError('ARGUMENT_INVALID', 'the stamp of the context is later than the writes it names', {
      hint: 'send the context of a read back unchanged',
    });
  }
  return selected;
}
