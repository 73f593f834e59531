import { getBucket, type Options } from '../../contract/shared-options.js';
import { textOption } from '../../contract/parameter-builders.js';
import { RumeurError } from '../../model/base/errors.js';
import type { BucketName } from '../../model/base/ids.js';
import { parseStoredName, toQualifiedName } from '../../model/placement/stored-names.js';
import { pickShards } from '../placement/route-call.js';
import type { Services } from '../services.js';
import { splitCursor } from './sharded-feed.js';

/** The options with which a read names a position in a feed. */
export const SINCE_OPTIONS = {
  since: textOption('the cursor of a feed. The read fails with `CATCHING_UP` at a peer that is behind it'),
  prefix: textOption('with `since`: the prefix of that feed'),
};

/**
 * Checks that a read of this peer's copy returns no older state than a feed has delivered up to `since`.
 * @throws `CATCHING_UP`, `ARGUMENT_INVALID`; `CURSOR_EXPIRED` for the cursor of a deleted bucket
 */
export function checkSince(
  { placement, watch }: Pick<Services, 'placement' | 'watch'>,
  options: Options,
): void {
  const { since, prefix = '' } = options;
  if (since === undefined) return;
  const stored = getBucket(options) as BucketName;
  const bucket = toQualifiedName(parseStoredName(stored));
  const shards = pickShards(placement.resolve(bucket).stored, prefix);
  const cursors = shards.length === 1 ? [since] : splitCursor(bucket, shards.length, since);
  const cursor = cursors[shards.indexOf(stored)];
  // A feed whose prefix selects another shard has delivered nothing from this one.
  if (cursor === undefined) return;
  if (!watch.isBehind(stored, prefix, cursor)) return;
  throw new RumeurError('CATCHING_UP', 'this peer lacks writes that the cursor in "since" covers', {
    hint: 'retry later, or at another peer',
  });
}
