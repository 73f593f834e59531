import type { WriteWaits } from '../contract/schemas/shared-reply-fields.ts';
import { NEAR_RTT_MS } from '../model/base/supported-links.ts';
import { formatList } from './format.ts';

const MAX_NAMES = 12;
const REASONS = {
  otherZone: 'in another zone',
  far: `no round trip under ${NEAR_RTT_MS} ms`,
  outOfSync: 'out of sync, more than a second behind',
};

/** Returns the holders for which a write waits, followed by one phrase for each exception. */
export function formatWriteWaits(waits: WriteWaits): string[] {
  const byReason = Map.groupBy(waits.skipped, ({ reason }) => reason);
  const skipped = Array.from(byReason, ([reason, holders]) => {
    const names = holders.map(({ name }) => name);
    return `not for ${formatList(names, MAX_NAMES)} (${REASONS[reason]})`;
  });
  const configured = Object.entries(waits.configured ?? {}).map(
    ([bucket, acks]) => `the config sets acks to ${acks} in bucket ${bucket}`,
  );
  return [formatAwaited(waits), ...skipped, ...configured];
}

function formatAwaited({ awaited, isPartialView, includesUnlinked }: WriteWaits): string {
  if (isPartialView) return 'no other peer, because the cluster is too large for a full mesh';
  if (awaited.length === 0) return 'no other peer';
  return formatList(
    includesUnlinked ? [...awaited, 'any near holder without a link'] : awaited,
    MAX_NAMES + 1,
  );
}
