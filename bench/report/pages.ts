import { readFileSync, writeFileSync } from 'node:fs';
import type { MachineInfo } from '../harness/machine-info.ts';

/** Returns the sentence that names the source of published figures. */
export const formatOrigin = ({ commit, cores, cpu, node }: MachineInfo): string =>
  `Recorded at commit \`${commit}\`, on ${cores} cores (${cpu}) with Node.js ${node}.`;

/** Without padding, a new figure changes only its own line. */
const removePadding = (tables: string): string =>
  tables.replaceAll(/ {2,}\|/g, ' |').replaceAll(/-{4,}/g, '---');

/** Replaces the text between the markers `<!-- bench:name -->` and `<!-- /bench:name -->`. */
export function replaceSection(page: string, name: string, text: string): string {
  const begin = `<!-- bench:${name} -->`;
  const from = page.indexOf(begin);
  const to = page.indexOf(`<!-- /bench:${name} -->`);
  if (from < 0 || to < from) throw new Error(`the page has no bench:${name} markers`);
  return `${page.slice(0, from)}${begin}\n\n${removePadding(text).trim()}\n\n${page.slice(to)}`;
}

const locate = (path: string): URL => new URL(`../../${path}`, import.meta.url);

export const readRepositoryFile = (path: string): string => readFileSync(locate(path), 'utf8');

/** @param files the content of each file, by its path in the repository */
export function writeRepositoryFiles(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) writeFileSync(locate(path), text);
}

/** Writes figures and their origin into a marked section of the page at `path`. */
export function writeSection(path: string, name: string, figures: string, machine: MachineInfo): void {
  const text = `${figures.trim()}\n\n${formatOrigin(machine)}`;
  writeRepositoryFiles({ [path]: replaceSection(readRepositoryFile(path), name, text) });
}
