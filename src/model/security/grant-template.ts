/**
 * The grants of `security.jwt`, in which `{sub}` stands for the subject of a token. The rules in this file
 * ensure that no subject gets the keys of another, whatever names the users of the application choose.
 */
import { escapeSubject, PLAIN_CHARACTERS } from './escape-subject.ts';
import { EVERYWHERE, parseGrant } from './grant.ts';

const PLACEHOLDER = '{sub}';
/** A character of an escaped subject. */
const SUBJECT_CHARACTER = `[${PLAIN_CHARACTERS}%]`;
/** An escaped subject never starts with a dot. */
const SUBJECT_START = new RegExp(`^(?!\\.)${SUBJECT_CHARACTER}`);
/** The limit of OpenID Connect. */
const MAX_SUBJECT_LENGTH = 255;
const SUBJECT = new RegExp(`^[^\\p{Cc}\\p{Cs}]{1,${MAX_SUBJECT_LENGTH}}$`, 'u');
/** Matches a placeholder whose end is ambiguous: with `{sub}-*`, `ann` would get the keys of `ann-marie`. */
const UNTERMINATED_PLACEHOLDER = new RegExp(`\\{sub\\}(${SUBJECT_CHARACTER}|\\*|\\{sub\\})`);

export const SUBJECT_RULE = `a text of 1 to ${MAX_SUBJECT_LENGTH} characters, none of them a control character`;

export const isValidSubject = (subject: unknown): subject is string =>
  typeof subject === 'string' && SUBJECT.test(subject);

/** @param subject must pass `isValidSubject` */
export const fillTemplate = (template: string, subject: string): string =>
  template.replaceAll(PLACEHOLDER, escapeSubject(subject));

/** Whether each placeholder is followed by a separator, or ends the key. */
export const isTerminated = (template: string): boolean => !UNTERMINATED_PLACEHOLDER.test(template);

const getFixedPrefix = (key: string): string => key.split(PLACEHOLDER)[0] ?? '';

/**
 * Whether the choice of a subject could extend `template` to the keys of `other`. For example, `{sub}/*` gives
 * the subject `inbox` everything in `inbox/{sub}/*`.
 */
export function canCapture(template: string, other: string): boolean {
  const grant = parseGrant(template);
  const otherGrant = parseGrant(other);
  if (!otherGrant || !grant?.key.includes(PLACEHOLDER)) return false;
  const hasWildcardBucket = grant.bucket === EVERYWHERE || otherGrant.bucket === EVERYWHERE;
  if (grant.bucket !== otherGrant.bucket && !hasWildcardBucket) return false;
  const prefix = getFixedPrefix(grant.key);
  const otherPrefix = getFixedPrefix(otherGrant.key);
  if (!otherPrefix.startsWith(prefix)) return false;
  return SUBJECT_START.test(otherPrefix.slice(prefix.length));
}
