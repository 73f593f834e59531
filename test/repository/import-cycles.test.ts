import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { ROOT } from '../tools/markdown.ts';

/**
 * Maps each module in a folder to its imports, including dynamic and type-only ones. Paths have no file
 * extension.
 */
function readImports(folder: string): Map<string, string[]> {
  const files = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.tsx?$/.test(file))
    .map((file) => join(folder, file));
  const imports = new Map<string, string[]>();
  for (const file of files) {
    const source = readFileSync(join(ROOT, file), 'utf8');
    const relativeImports = [...source.matchAll(/(?:from |import[ (])'(\.[^']*)\.tsx?'/g)];
    const targets = relativeImports.map(([, path = '']) => join(dirname(file), path));
    imports.set(file.replace(/\.tsx?$/, ''), targets);
  }
  return imports;
}

test.each(['simulator', 'cli', 'console', 'bench'])('%s has no import cycle', (folder) => {
  const imports = readImports(folder);
  const cycles: string[] = [];
  const visited = new Set<string>();
  const visit = (module: string, stack: readonly string[]): void => {
    if (stack.includes(module)) {
      const cycle = stack.slice(stack.indexOf(module));
      cycles.push([...cycle, module].join(' -> '));
    }
    if (visited.has(module)) return;
    visited.add(module);
    for (const imported of imports.get(module) ?? []) visit(imported, [...stack, module]);
  };
  for (const module of imports.keys()) visit(module, []);
  expect(cycles).toEqual([]);
});
