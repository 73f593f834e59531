// Tracks the third-party packages that the build bundles into dist/. npm does not know that they are shipped.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Metafile } from 'esbuild';
import { ROOT } from '../setup.ts';

/** Returns the folders of the packages in the bundles, as the lock file names them. */
export function listBundledPackages(metafiles: readonly Metafile[]): string[] {
  const files = metafiles
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.keys(inputs));
  const folders = files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []);
  return [...new Set(folders)].sort();
}

/** Returns the licence notices of the packages, which their licences require in every copy. */
export function formatNotices(folders: readonly string[]): string {
  const notices = folders.map((folder) => readNotice(join(ROOT, folder)));
  return `The files in this folder contain code from the following packages.\n\n${notices.join('\n\n')}\n`;
}

function readNotice(folder: string): string {
  const read = (file: string): string => readFileSync(join(folder, file), 'utf8').trim();
  const manifest = JSON.parse(read('package.json')) as Record<'name' | 'version' | 'license', string>;
  const { name, version, license } = manifest;
  const notices = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (notices.length === 0) throw new Error(`${name} is bundled, but has no licence file`);
  return [`=== ${name} ${version} (${license}) ===`, ...notices.map(read)].join('\n\n');
}
