/**
 * A feed cursor can have a *floor*: a later cursor of the same feed. The feed resumes from the earlier
 * position, but only at a peer that has the writes of the floor. A reader can thus read changes again without
 * receiving an older state than the first time.
 *
 * The text is `floor**position`. The position comes last, because its end marks a partial cursor.
 */
const SEPARATOR = '**';

export function splitFloor(cursor: string): { readonly floor?: string; readonly position: string } {
  const end = cursor.indexOf(SEPARATOR);
  if (end === -1) return { position: cursor };
  return { floor: cursor.slice(0, end), position: cursor.slice(end + SEPARATOR.length) };
}

/**
 * Returns `cursor` with a new floor. Floors do not accumulate, because each includes the previous one.
 * @param later a cursor of a feed that has resumed from `cursor`
 */
export function raiseFloor(cursor: string, later: string): string {
  const { position } = splitFloor(cursor);
  const { floor = later } = splitFloor(later);
  return floor + SEPARATOR + position;
}
