/** The characters that stay as they are: enough for UUIDs, e-mail addresses, base64url and `auth0|42`. */
export const PLAIN_CHARACTERS = 'A-Za-z0-9_.@|+=\\-';
const HEXADECIMAL = 16;

function encodeCharacter(character: string): string {
  const encoded = encodeURIComponent(character);
  if (encoded !== character) return encoded;
  // `encodeURIComponent` keeps a few ASCII characters, such as `*`.
  return `%${character.charCodeAt(0).toString(HEXADECIMAL).toUpperCase()}`;
}

/**
 * Returns the text that replaces `{sub}` in the grants of a JWT with this subject. Use it to build the keys and
 * topics of a user. Different subjects give different texts, and `decodeURIComponent` reverses the function.
 *
 * ASCII letters, digits and `_ . @ | + = -` stay. Every other character is percent-encoded, and so is a leading
 * dot, because `.` and `..` have a special meaning in the path of a URL.
 *
 * ```ts
 * escapeSubject('auth0|42'); // 'auth0|42'
 * escapeSubject('urn:shop:zoé'); // 'urn%3Ashop%3Azo%C3%A9'
 * ```
 */
export function escapeSubject(subject: string): string {
  return subject.replace(new RegExp(`^\\.|[^${PLAIN_CHARACTERS}]`, 'gu'), encodeCharacter);
}
