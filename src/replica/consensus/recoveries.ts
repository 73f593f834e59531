/*
 * The recoveries of a bootstrap config. Each one keeps the log up to some index, and continues it at a much
 * higher base index. Any write with an index between the two is lost.
 */
import type { WriterId } from '../../model/base/ids.ts';
import { add, NO_INTERVALS } from '../../model/base/intervals.ts';
import type { BootstrapConfig } from '../../protocol/bootstrap-config.ts';
import { MAX_RECOVERIES } from '../../protocol/limits.ts';
import type { SkippedIndexes } from '../core/bucket-state.ts';

type Recovery = BootstrapConfig['recoveries'][number];

/** Without an explicit base index, each recovery starts a new range of this many log indexes. */
export const INDEXES_PER_EPOCH = 2 ** 40;

/** Returns the log index that precedes the first write made under this bootstrap config. */
export const getBaseIndex = ({ recoveries, baseIndex }: BootstrapConfig): number =>
  baseIndex ?? recoveries.length * INDEXES_PER_EPOCH;

/** The id holds the base index, because a peer drops the fields that it does not know when it relays a config. */
export const createRecovery = (random: string, upTo: number, baseIndex: number): Recovery => ({
  id: `${random}@${baseIndex}`,
  upTo,
});

function getRecoveryBase(config: BootstrapConfig, { id }: Recovery, position: number): number {
  const [, base] = id.split('@');
  if (base !== undefined) return Number(base);
  const isLast = position === config.recoveries.length - 1;
  return isLast ? getBaseIndex(config) : (position + 1) * INDEXES_PER_EPOCH;
}

/** A full list may have dropped its oldest recoveries. */
const isFull = ({ recoveries }: BootstrapConfig): boolean => recoveries.length === MAX_RECOVERIES;

export function findSkippedIndexes(config: BootstrapConfig | null): SkippedIndexes | undefined {
  if (!config || config.recoveries.length === 0) return undefined;
  let lost = NO_INTERVALS;
  for (const [position, recovery] of config.recoveries.entries()) {
    const first = position === 0 && isFull(config) ? 1 : recovery.upTo + 1;
    // A reader that starts after the recovery is at the base index.
    const last = getRecoveryBase(config, recovery, position) - 1;
    if (first <= last) lost = add(lost, first, last);
  }
  return { writerId: config.writerId, baseIndex: getBaseIndex(config), lost };
}

/** Identifies a config by its writer id and its last recovery. */
export const formatGroupId = ({ writerId, recoveries }: BootstrapConfig): `${WriterId}/${string}` =>
  `${writerId}/${recoveries.at(-1)?.id ?? ''}`;

/** Returns the recoveries that lead from `older` to `newer`, or `undefined` if `newer` does not descend from it. */
function listLaterRecoveries(
  older: BootstrapConfig,
  newer: BootstrapConfig,
): readonly Recovery[] | undefined {
  if (older.writerId !== newer.writerId) return undefined;
  const last = older.recoveries.at(-1);
  if (!last) return isFull(newer) ? undefined : newer.recoveries;
  const position = newer.recoveries.findIndex(({ id }) => id === last.id);
  return position < 0 ? undefined : newer.recoveries.slice(position + 1);
}

/**
 * Returns why this peer cannot adopt a different remote config, or `undefined` if it can.
 * @param lastIndex The highest index in the local store.
 */
export function findConflict(
  remote: BootstrapConfig,
  local: BootstrapConfig,
  lastIndex: number,
): string | undefined {
  if (listLaterRecoveries(remote, local)) {
    return 'this peer has adopted a quorum recovery that the other peer has not adopted';
  }
  const missedRecoveries = listLaterRecoveries(local, remote);
  if (!missedRecoveries) {
    return 'the bucket was bootstrapped twice, and the two copies cannot be merged: export one copy, then empty the data directories of the peers that hold that copy';
  }
  const kept = Math.min(...missedRecoveries.map(({ upTo }) => upTo));
  if (lastIndex <= kept) return undefined;
  return `a quorum recovery discarded the last ${lastIndex - kept} writes that this peer holds: export the bucket, then empty the data directory of this peer`;
}
