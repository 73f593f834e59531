import type { OriginId } from '../../model/base/ids.js';
import { isContextTooLarge } from '../../model/policies/causal.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import {
  checked,
  type Field,
  listOf,
  orNull,
  vectorField,
  withOrigins,
  MalformedMessage,
} from '../codec/fields.js';
import { pack, unpackList } from '../codec/msgpack.js';
import { MAX_OPERATIONS } from '../limits.js';

const NONE = new Uint8Array(0);

function checkSize(context: VersionVector): void {
  if (isContextTooLarge(context)) throw new MalformedMessage('a context of too many intervals');
}

/** The other origins that the contexts of an origin's writes name, then for each write its context or nil. */
const contextList = (origin: OriginId): Field<readonly (VersionVector | null)[]> =>
  withOrigins((name) => listOf(orNull(checked(vectorField(name), checkSize)), MAX_OPERATIONS), [origin]);

/** No bytes where no write has one. */
export function packContexts(
  origin: OriginId,
  writes: readonly { readonly context?: VersionVector | undefined }[],
): Uint8Array {
  if (writes.every(({ context }) => context === undefined)) return NONE;
  return pack(
    contextList(origin),
    writes.map(({ context }) => context ?? null),
  );
}

/** @throws MalformedMessage */
export const unpackContexts = (origin: OriginId, bytes: Uint8Array): (VersionVector | undefined)[] =>
  contextList(origin)
    .read(unpackList(bytes))
    .map((context) => context ?? undefined);
