import { basename } from 'node:path';

/** The limit of the config field `name`. */
const MAX_NAME_LENGTH = 64;

/** Returns the file's name without `.json`. Characters that are invalid in a peer name become dashes. */
export function toPeerName(path: string): string {
  const plain = basename(path)
    .replace(/\.json$/i, '')
    .replace(/[\s\p{Cc}\\:]/gu, '-');
  return plain.slice(0, MAX_NAME_LENGTH) || 'peer';
}
