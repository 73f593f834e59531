/**
 * Splits JSON text into the texts of its array items or object members. Nothing is parsed, so numbers keep
 * their precision.
 * @param json the valid JSON text of an array or an object
 */
export function splitJson(json: string): string[] {
  const parts: string[] = [];
  let depth = 0;
  let begin = 0;
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') {
      i = findStringEnd(json, i);
    } else if (char === '[' || char === '{') {
      if (++depth === 1) begin = i + 1;
    } else if (depth === 1 && (char === ',' || char === ']' || char === '}')) {
      parts.push(json.slice(begin, i));
      begin = i + 1;
      if (char !== ',') break;
    } else if (char === ']' || char === '}') {
      depth--;
    }
  }
  return parts.length === 1 && parts[0]?.trim() === '' ? [] : parts;
}

/**
 * Returns the JSON text of an object's member. If several members have the name, the last one wins.
 * @param json the valid JSON text of an object
 */
export function getMemberText(json: string, name: string): string | undefined {
  for (const part of splitJson(json).reverse()) {
    const begin = part.indexOf('"');
    const end = findStringEnd(part, begin) + 1;
    if (JSON.parse(part.slice(begin, end)) === name) return part.slice(part.indexOf(':', end) + 1);
  }
  return undefined;
}

/** Returns the index of a string's closing quote. @param begin the index of its opening quote */
function findStringEnd(json: string, begin: number): number {
  for (let end = json.indexOf('"', begin + 1); ; end = json.indexOf('"', end + 1)) {
    let slashes = 0;
    while (json[end - 1 - slashes] === '\\') slashes++;
    if (slashes % 2 === 0) return end;
  }
}
