/**
 * A list of ASCII keys that need no escapes, with at most 12 characters each. V8 copies a substring of that
 * length. A longer one would keep the whole list in memory.
 */
const SHORT_PLAIN_KEYS = /^\["(?:[ !#-[\]-~]{1,12}",")*[ !#-[\]-~]{1,12}"\]$/;

/**
 * Parses the keys of a frame, with the same result as `JSON.parse`. That function adds each short string to V8's
 * string table, and each doubling of the table blocks the event loop for a time that grows with the keys.
 * @throws SyntaxError
 */
export function parseKeys(json: string): string[] {
  if (!SHORT_PLAIN_KEYS.test(json)) return JSON.parse(json) as string[];
  const keys: string[] = [];
  let start = '["'.length;
  // `split` calls into V8's runtime, which costs more than this loop over the few keys of a small frame.
  while (start < json.length) {
    const end = json.indexOf('"', start);
    keys.push(json.slice(start, end));
    start = end + '","'.length;
  }
  return keys;
}
