import { createHash } from 'node:crypto';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The code that determines how a seed runs. */
const FOLDERS = ['src', 'simulator', 'test/simulation'];

/** Hashes all code in these folders. The hash does not depend on where the repository is. */
export function hashCodeVersion(folders: readonly string[] = FOLDERS): string {
  const root = join(import.meta.dirname, '../../..');
  const hash = createHash('sha256');
  for (const folder of folders) {
    const files = readdirSync(join(root, folder), { recursive: true, encoding: 'utf8' });
    for (const file of files.filter((name) => /\.(ts|[cm]js)$/.test(name)).sort()) {
      hash.update(`${folder}/${file.replaceAll('\\', '/')}\n`);
      hash.update(readFileSync(join(root, folder, file)));
    }
  }
  return hash.digest('hex').slice(0, 16);
}
