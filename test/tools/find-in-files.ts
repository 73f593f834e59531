import { Buffer } from 'node:buffer';
import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';

/** Returns a text, and the base64 that encodes it at each of the three possible offsets. */
function listEncodings(text: string): string[] {
  const bytes = Buffer.from(text);
  const encoded = [0, 1, 2].map((skipped) => {
    const end = bytes.length - ((bytes.length - skipped) % 3);
    return bytes.subarray(skipped, end).toString('base64');
  });
  return [text, ...encoded];
}

/** Lists the files below a folder that contain a text, plainly or in base64. Use a text of 12 characters or more. */
export function findInFiles(folder: string, text: string): string[] {
  const encodings = listEncodings(text);
  const files = readdirSync(folder, { recursive: true, withFileTypes: true }).filter((file) => file.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  const found = paths.filter((path) => {
    const content = readFileSync(path);
    return encodings.some((encoding) => content.includes(encoding));
  });
  return found.map((path) => relative(folder, path));
}
