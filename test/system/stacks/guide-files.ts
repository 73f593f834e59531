import { mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';

/** Writes each code block of a guide to the file that its first line names, as in `// lib/db.mjs`. */
export async function writeGuideFiles(guide: string, directory: string): Promise<void> {
  for (const { text } of parseCodeBlocks(readPage(guide))) {
    const name = /^\/\/ (\S+)\n/.exec(text)?.[1];
    if (name === undefined) continue;
    const path = join(directory, name);
    await mkdir(dirname(path), { recursive: true });
    await writeFile(path, text);
  }
}
