import { isAmendment } from '../../../src/model/renewals-and-invalidations.ts';
import type { Cell } from '../../../src/model/cell.ts';
import { dotToText } from '../../../src/model/vector/dot.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { getExpiry } from '../../../src/model/ttl.ts';
import type { IncrementOp } from '../../../src/model/write-op.ts';
import { parseTotalValue } from '../../../src/model/policies/counter.ts';
import { Violation } from '../violation.ts';

/** Tolerated difference between the true time and a writer's unskewed clock, in milliseconds. */
const CLOCK_ERROR_MS = 60_000;

/**
 * Checks an increment of a counter that expires after a fixed time window. The first increment starts the
 * window, and later increments get the same expiry time. After the window has expired, the old total must not
 * be added to the new total.
 * @param now the true time, in milliseconds since 1970
 */
export function checkIncrement(op: IncrementOp, before: Cell, entry: Entry, now: number): void {
  const totals = before.filter(({ value }) => value !== null);
  const mayJustHaveExpired = totals.some((total) => Math.abs(getExpiry(total) - now) < CLOCK_ERROR_MS);
  if (mayJustHaveExpired) return;
  const open = totals.filter((total) => getExpiry(total) > now);
  const own = open.findLast(({ writerId }) => writerId === entry.writerId);
  const expiries = open.length === 0 ? [op.expiresAt ?? Infinity] : open.map(getExpiry);
  if (!expiries.includes(getExpiry(entry))) {
    throw new Violation(
      'window',
      `${dotToText(entry)} expires at ${getExpiry(entry)}, not at ${expiries.join(' or ')}`,
    );
  }
  const expected = parseTotalValue(own?.value ?? '') + op.increment;
  if (parseTotalValue(entry.value ?? '') !== expected) {
    throw new Violation('window', `${dotToText(entry)} has the total ${entry.value}, not ${expected}`);
  }
}

/**
 * Checks that garbage collection removes a value only after it has expired according to the true time, rather
 * than a peer's skewed clock.
 */
export function checkCollected(entry: Entry, before: Cell, now: number): void {
  const isShadowed = isAmendment(entry) && before[0] !== entry;
  const expiresLater = getExpiry(entry) < Infinity && getExpiry(entry) > now;
  if (expiresLater && !isShadowed) {
    throw new Violation(
      'early',
      `${dotToText(entry)} is collected ${getExpiry(entry) - now} ms before it expires`,
    );
  }
}
