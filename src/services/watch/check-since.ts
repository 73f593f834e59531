import { getBucket, type Options, pickOptions } from '../../contract/shared-options.ts';
import { textOption } from '../../contract/parameter-builders.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { BucketName } from '../../model/base/ids.ts';
import { parseStoredName, toQualifiedName } from '../../model/placement/stored-names.ts';
import { pickShards } from '../placement/route-call.ts';
import type { Services } from '../services.ts';
import { splitCursor } from './sharded-feed.ts';

/** The options with which a read names a position in a feed. */
export const SINCE_OPTIONS = {
  since: textOption('the cursor of a feed. The read fails with `CATCHING_UP` at a peer that is behind it'),
  prefix: textOption('with `since`: the prefix of that feed'),
  ...pickOptions('purpose'),
};

type SinceServices = Pick<Services, 'placement' | 'watch'>;

/**
 * Checks that a read of this peer's copy returns no older state than a feed has delivered up to `since`.
 * @throws `CATCHING_UP`, `ARGUMENT_INVALID`; `CURSOR_EXPIRED` for the cursor of a deleted bucket
 */
export function checkSince(services: SinceServices, options: Options): void {
  if (!isBehind(services, options)) return;
  throw new RumeurError('CATCHING_UP', 'this peer lacks writes that the cursor in "since" covers', {
    hint: 'retry later, or at another peer',
  });
}

/** A client with a cache gets the value with `isBehind`, instead of an error. */
export function isBehindCacheFeed(services: SinceServices, options: Options): boolean {
  try {
    return isBehind(services, options);
  } catch (thrown) {
    // The cursor may belong to an earlier bucket of the same name.
    if (toRumeurError(thrown).code !== 'INTERNAL') return true;
    throw thrown;
  }
}

function isBehind({ placement, watch }: SinceServices, options: Options): boolean {
  const { since, prefix = '' } = options;
  if (since === undefined) return false;
  const stored = getBucket(options) as BucketName;
  const bucket = toQualifiedName(parseStoredName(stored));
  const shards = pickShards(placement.resolve(bucket).storedNames, prefix);
  const cursors = shards.length === 1 ? [since] : splitCursor(bucket, shards.length, since);
  const cursor = cursors[shards.indexOf(stored)];
  // A feed whose prefix selects another shard has delivered nothing from this one.
  return cursor !== undefined && watch.isBehind(stored, prefix, cursor);
}
