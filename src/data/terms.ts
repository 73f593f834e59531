import { Buffer } from 'node:buffer';
import { digest128, utf8 } from './base/bytes.js';
import type { OriginId } from './base/ids.js';
import { END } from './check.js';
import { VersionVector } from './version-vector.js';

/*
 * What a write under `lww` says beside its value stands in its context, under names that are those of no origin: when the value ends (see
 * `mortal.ts`), and its tags.
 */

/** Stands for a tag: of a long one too it has the length of an id. */
export const markOf = (tag: string): OriginId =>
  `tag-${Buffer.from(digest128(utf8(tag)))
    .toString('base64url')
    .slice(0, 17)}` as OriginId;

/** The context of a write with such terms; `undefined` where it has none, as nearly all. */
export function termsOf(
  endsAt: number | undefined,
  marks: readonly OriginId[] = [],
): VersionVector | undefined {
  if (endsAt === undefined && marks.length === 0) return undefined;
  const rows = marks.map((mark) => [mark, [1, 1]] as const);
  const end = Math.ceil(endsAt ?? 0);
  return new VersionVector(endsAt === undefined ? rows : [[END as OriginId, [end, end]], ...rows]);
}

/** The marks of the tags in a context. */
export const marksIn = (context: VersionVector | undefined): OriginId[] =>
  context ? [...context.entries()].map(([name]) => name).filter((name) => name.startsWith('tag-')) : [];
