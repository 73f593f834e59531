/** Enough for the writer ids of several years. A full cache starts again, which only costs memory. */
const MAX_INTERNED_IDS = 2 ** 14;

const interned = new Map<string, string>();

/**
 * Returns one shared string for equal ids. Each vector and frame would otherwise keep its own copy of a writer
 * id, and each lookup in a `Map` would compare the characters. The caller must have limited the length.
 */
export function internId<Id extends string>(id: Id): Id {
  const known = interned.get(id);
  if (known !== undefined) return known as Id;
  if (interned.size >= MAX_INTERNED_IDS) interned.clear();
  interned.set(id, id);
  return id;
}
