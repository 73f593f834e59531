import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../tools/markdown.js';

const FOLDERS = ['src', 'cli', 'console', 'simulator', 'bench', 'test'];
/**
 * Matches exported type declarations, but not re-exports. It relies on Prettier starting each top-level
 * declaration on a new line.
 */
const EXPORTED_TYPE = /^export (?:abstract class|class|interface|type) (\w+)/gm;

/** Returns the files that declare each exported class, interface and type alias. */
function findExportedTypes(): Map<string, string[]> {
  const filesByName = new Map<string, string[]>();
  for (const folder of FOLDERS) {
    const paths = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });
    for (const path of paths.filter((name) => /\.tsx?$/.test(name) && !name.includes('node_modules'))) {
      const source = readFileSync(join(ROOT, folder, path), 'utf8');
      for (const name of new Set(Array.from(source.matchAll(EXPORTED_TYPE), ([, found = '']) => found))) {
        filesByName.set(name, [...(filesByName.get(name) ?? []), join(folder, path)]);
      }
    }
  }
  return filesByName;
}

test('each exported type name is declared in only one file of the repository', () => {
  const types = findExportedTypes();
  expect([...types.keys()]).toEqual(expect.arrayContaining(['Replica', 'Entry', 'PeerId', 'SimPeer']));
  const duplicates = [...types].filter(([, files]) => files.length > 1);
  expect(duplicates.map(([name, files]) => `${name}: ${files.join(', ')}`)).toEqual([]);
});
