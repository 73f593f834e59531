import { print, formatName } from './output.js';

/** Names as they come, a line each, or as JSON in one array. @returns how many */
export async function printNames(pages: AsyncIterable<readonly string[]>, json: boolean): Promise<number> {
  let count = 0;
  let separator = '';
  if (json) await print('[');
  for await (const names of pages) {
    if (names.length === 0) continue;
    if (json) await print(separator + names.map((name) => JSON.stringify(name)).join(','));
    else await print(names.map((name) => `${formatName(name)}\n`).join(''));
    separator = ',';
    count += names.length;
  }
  if (json) await print(']\n');
  return count;
}
