// What the build copies of other packages into dist/: npm knows nothing of it.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';

/** Where the build lists their folders. */
export const BUNDLED = 'dist/.bundled.json';

/**
 * Their licences ask that these go with every copy.
 * @param metafiles esbuild's @returns the folders of the packages, as the lock file names them
 */
export function writeNotices(root, path, metafiles) {
  const files = metafiles
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.keys(inputs));
  const folders = [
    ...new Set(files.flatMap((file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? [])),
  ].sort();
  const notices = folders.map((folder) => noticeOf(`${root}${folder}`));
  writeFileSync(
    `${root}${path}`,
    `The files of this folder hold code of these packages.\n\n${notices.join('\n\n')}\n`,
  );
  return folders;
}

function noticeOf(folder) {
  const read = (file) => readFileSync(`${folder}/${file}`, 'utf8').trim();
  const { name, version, license } = JSON.parse(read('package.json'));
  const notices = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)/i.test(file));
  if (notices.length === 0) throw new Error(`${name} is bundled, but has no licence file`);
  return [`=== ${name} ${version} (${license}) ===`, ...notices.map(read)].join('\n\n');
}
