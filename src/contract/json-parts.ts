/**
 * The items of an array, or the members of an object, each as its text: cut where they end and not read, so nothing of them changes.
 * @param json known to be the text of an array or an object
 */
export function splitJson(json: string): string[] {
  const parts: string[] = [];
  let [depth, begin] = [0, 0];
  for (let i = 0; i < json.length; i++) {
    const char = json[i];
    if (char === '"') i = endOfString(json, i);
    else if (char === '[' || char === '{') {
      if (++depth === 1) begin = i + 1;
    } else if (depth === 1 && (char === ',' || char === ']' || char === '}')) {
      parts.push(json.slice(begin, i));
      begin = i + 1;
      if (char !== ',') break;
    } else if (char === ']' || char === '}') depth--;
  }
  return parts.length === 1 && parts[0]?.trim() === '' ? [] : parts;
}

/** The text of a member of an object; the last one where several have the name. @param json known to be that of an object */
export function memberText(json: string, name: string): string | undefined {
  for (const part of splitJson(json).reverse()) {
    const begin = part.indexOf('"');
    const end = endOfString(part, begin) + 1;
    if (JSON.parse(part.slice(begin, end)) === name) return part.slice(part.indexOf(':', end) + 1);
  }
  return undefined;
}

/** Where the quotes stand that end a string. @param begin where those stand that begin it */
function endOfString(json: string, begin: number): number {
  for (let end = json.indexOf('"', begin + 1); ; end = json.indexOf('"', end + 1)) {
    let slashes = 0;
    while (json[end - 1 - slashes] === '\\') slashes++;
    if (slashes % 2 === 0) return end;
  }
}
