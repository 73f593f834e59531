/**
 * The grants of `security.jwt`, in which `{sub}` stands for the subject of a token. The rules in this file
 * ensure that no subject gets the keys of another, whatever names the users of the application choose.
 */
import { EVERYWHERE, parseGrant } from './grant.js';

const PLACEHOLDER = '{sub}';
/** Enough for UUIDs, e-mail addresses, base64url, and ids such as `auth0|42`. */
const SUBJECT_CHARACTER = '[A-Za-z0-9_.@|+=-]';
const MAX_SUBJECT_LENGTH = 128;
const SUBJECT = new RegExp(`^${SUBJECT_CHARACTER}{1,${MAX_SUBJECT_LENGTH}}$`);
/** Matches a placeholder whose end is ambiguous: with `{sub}-*`, `ann` would get the keys of `ann-marie`. */
const UNTERMINATED_PLACEHOLDER = new RegExp(`\\{sub\\}(${SUBJECT_CHARACTER}|\\*|\\{sub\\})`);

export const SUBJECT_RULE = `1 to ${MAX_SUBJECT_LENGTH} ASCII letters, digits and _ . @ | + = -, and no dot first`;

export function isValidSubject(subject: unknown): subject is string {
  if (typeof subject !== 'string') return false;
  // `.` and `..` have a special meaning in the path of a URL.
  if (subject.startsWith('.')) return false;
  return SUBJECT.test(subject);
}

/** @param subject must pass `isValidSubject` */
export const fillTemplate = (template: string, subject: string): string =>
  template.replaceAll(PLACEHOLDER, subject);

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
  return isValidSubject(otherPrefix[prefix.length]);
}
