import type { Buffer } from 'node:buffer';
import type { WriterId } from '../../model/base/ids.ts';
import { isContextTooLarge } from '../../model/policies/causal-merge.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import {
  checked,
  type Field,
  FieldReader,
  listOf,
  orNull,
  vectorField,
  withWriterIds,
  MalformedMessage,
} from '../codec/fields.ts';
import { pack, Unpacker, unpackList } from '../codec/msgpack.ts';
import { MAX_OPERATIONS } from '../limits.ts';
import type { Span } from './section-table.ts';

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

/** Returns the undecoded table of writer ids of a valid section, and the position of each context. */
export function splitContexts(section: Buffer): { otherWriterIds: unknown; spans: (Span | undefined)[] } {
  const unpacker = new Unpacker(section);
  unpacker.enterList();
  const otherWriterIds = unpacker.next(0);
  const spans = Array.from({ length: unpacker.enterList() }, () => {
    const start = unpacker.offset;
    const hasContext = unpacker.next(0) !== null;
    return hasContext ? { start, length: unpacker.offset - start } : undefined;
  });
  return { otherWriterIds, spans };
}

/** Decodes one context that `splitContexts` has located. */
export function unpackContext(writerId: WriterId, otherWriterIds: unknown, bytes: Buffer): VersionVector {
  const element = new Unpacker(bytes).next(0);
  const [context] = contextList(writerId).read(new FieldReader([otherWriterIds, [element]]));
  return context as VersionVector;
}
