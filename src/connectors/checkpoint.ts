/** The position of a connector in each of its source buckets. Sinks store it as opaque text. */
import { randomUUID } from 'node:crypto';
import * as z from 'zod';
import { RumeurError } from '../model/base/errors.ts';
import type { ParsedConnector } from '../contract/connectors/definition.ts';
import { createBucketFilter } from '../model/base/wildcard-pattern.ts';
import { tryParseJson } from '../model/base/is-json.ts';

const position = z.object({
  /** Identifies the latest full copy. The ids of records and markers derive from it. */
  copy: z.string(),
  /** The id of the bucket that the cursor belongs to. A bucket that is created again has another id. */
  bucketId: z.string().optional(),
  /** Absent if the copy has not started, or if the bucket has been deleted. */
  cursor: z.string().optional(),
  /** A `recopy` is followed by a `sweep`. Absent once the connector only streams. */
  phase: z.enum(['copy', 'recopy', 'sweep']).optional(),
  /** Present until the sink has received `copyStarted`. */
  isNew: z.literal(true).optional(),
});
export type SourcePosition = z.output<typeof position>;

const checkpoint = z.object({
  prefix: z.string(),
  positions: z.array(z.tuple([z.string(), position])).transform((pairs) => new Map(pairs)),
  /** A session token for the values that the runner has read outside the feed. */
  session: z.string().optional(),
  /** Whether the target may have keys of buckets that have no position. */
  hasResynced: z.boolean(),
  /** The buckets that need a sweep, because the sink received their deletes while it was behind. */
  deferredSweeps: z.array(z.string()).optional(),
});
export type ConnectorCheckpoint = z.output<typeof checkpoint>;

export const formatCheckpoint = ({ positions, ...rest }: ConnectorCheckpoint): string =>
  JSON.stringify({ ...rest, positions: [...positions] });

export const createCopy = (phase: 'copy' | 'recopy'): SourcePosition => ({ copy: randomUUID(), phase });

/**
 * Returns the checkpoint from which a runner resumes. A resync or a changed prefix discards all cursors.
 * @throws `TARGET_INVALID` for a damaged checkpoint, unless `isResync` is set
 */
export function parseCheckpoint(
  text: string | undefined,
  { from }: ParsedConnector,
  isResync: boolean,
): ConnectorCheckpoint {
  const stored = text === undefined ? undefined : checkpoint.safeParse(tryParseJson(text)).data;
  const isDamaged = text !== undefined && stored === undefined;
  if (isDamaged && !isResync) {
    throw new RumeurError('TARGET_INVALID', 'the stored checkpoint is damaged', {
      hint: 'run "connector resync"',
    });
  }
  const isSource = createBucketFilter(from.bucket);
  const storedPositions = stored ? [...stored.positions] : [];
  const positions = storedPositions.filter(([bucket]) => isSource(bucket));
  const deferredSweeps = stored?.deferredSweeps?.filter(isSource);
  const hasPrefixChanged = stored !== undefined && stored.prefix !== from.prefix;
  const discardsCursors = isResync || hasPrefixChanged;
  if (stored && !discardsCursors) {
    return { ...stored, positions: new Map(positions), deferredSweeps };
  }
  return {
    prefix: from.prefix,
    positions: new Map(positions.map(([bucket]) => [bucket, createCopy('recopy')])),
    hasResynced: discardsCursors,
    deferredSweeps,
  };
}
