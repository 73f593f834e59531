import type { WriterId } from '../../model/base/ids.ts';
import { isContextTooLarge } from '../../model/policies/causal-merge.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import {
  checked,
  type Field,
  listOf,
  orNull,
  vectorField,
  withWriterIds,
  MalformedMessage,
} from '../codec/fields.ts';
import { pack, unpackList } from '../codec/msgpack.ts';
import { MAX_OPERATIONS } from '../limits.ts';

const NONE = new Uint8Array(0);

function checkSize(context: VersionVector): void {
  if (isContextTooLarge(context)) throw new MalformedMessage('context has too many intervals');
}

/**
 * The context section of a frame. It starts with a table of the writer ids that the contexts use, omitting
 * the frame's own writer id. The table is followed by one element per write: its context, or nil.
 */
const contextList = (writerId: WriterId): Field<readonly (VersionVector | null)[]> =>
  withWriterIds(
    (writerIdField) => {
      const context = checked(vectorField(writerIdField), checkSize);
      return listOf(orNull(context), MAX_OPERATIONS);
    },
    [writerId],
  );

/** Returns the context section of a frame. It is empty if no write has a context. */
export function packContexts(
  writerId: WriterId,
  writes: readonly { readonly context?: VersionVector | undefined }[],
): Uint8Array {
  if (writes.every(({ context }) => context === undefined)) return NONE;
  return pack(
    contextList(writerId),
    writes.map(({ context }) => context ?? null),
  );
}

/** @throws MalformedMessage */
export const unpackContexts = (writerId: WriterId, bytes: Uint8Array): (VersionVector | undefined)[] =>
  contextList(writerId)
    .read(unpackList(bytes))
    .map((context) => context ?? undefined);
