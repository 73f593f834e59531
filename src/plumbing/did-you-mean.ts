import { closest, distance } from 'fastest-levenshtein';

const MAX_NAME_LENGTH = 64;
const ELLIPSIS = '...';
/** A suggestion may differ by one edit for this many characters. */
const CHARACTERS_PER_EDIT = 3;

/** Quotes a name for an error message. Truncates it, because a client can send a very long name. */
export function quote(name: string): string {
  if (name.length <= MAX_NAME_LENGTH) return JSON.stringify(name);
  const start = name.slice(0, MAX_NAME_LENGTH - ELLIPSIS.length);
  return JSON.stringify(start + ELLIPSIS);
}

/** Returns `hint`, preceded by a suggestion if one of the known names is close to `name`. */
export function didYouMean(name: string, validNames: readonly string[], hint: string): string {
  if (validNames.length === 0 || name.length > MAX_NAME_LENGTH) return hint;
  const nearest = closest(name, validNames);
  const maxEdits = Math.max(1, name.length / CHARACTERS_PER_EDIT);
  return distance(name, nearest) <= maxEdits ? `did you mean ${nearest}? ${hint}` : hint;
}
