/** A name has up to 64 characters. This leaves room for a dash and the number of any member. */
const MAX_STEM_LENGTH = 59;

/** Returns `name` if it is not taken, and otherwise the first free one of `name-2`, `name-3` and so on. */
export function findFreeName(name: string, takenNames: readonly string[]): string {
  const taken = new Set(takenNames);
  const stem = name.slice(0, MAX_STEM_LENGTH);
  let candidate = name;
  for (let number = 2; taken.has(candidate); number++) candidate = `${stem}-${number}`;
  return candidate;
}
