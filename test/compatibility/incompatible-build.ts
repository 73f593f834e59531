/** A build of a future version, which this one cannot work with. */
import { copyFileSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { PROTOCOL_MAX } from '../../src/protocol/limits.ts';
import { LOG_FORMAT } from '../../src/storage/metadata/metadata-records.ts';
import { readJson, REPOSITORY } from './golden-files.ts';

type Patch = readonly [file: string, from: string | RegExp, to: string];

/** Has no protocol version and no log format in common with this build. */
export const INCOMPATIBLE_RELEASE: readonly Patch[] = [
  ['model/base/package-version', /VERSION = '(.*)'/, "VERSION = '$1-next'"],
  ['protocol/limits', /(PROTOCOL_M(?:IN|AX)) = \d+/g, `$1 = ${PROTOCOL_MAX + 1}`],
  ['storage/metadata/metadata-records', /LOG_FORMAT = \d+/g, `LOG_FORMAT = ${LOG_FORMAT + 1}`],
];

/** Bundles the current sources with patches. @throws if a patch no longer applies */
export async function buildPatched(folder: string, patches: readonly Patch[]): Promise<string> {
  const sources = new Map<string, string>();
  for (const [file, from, to] of patches) {
    const path = join(REPOSITORY, 'src', `${file}.ts`);
    const before = sources.get(path) ?? readFileSync(path, 'utf8');
    const after = before.replace(from, to);
    if (after === before) throw new Error(`update this patch: src/${file}.ts lacks ${String(from)}`);
    sources.set(path, after);
  }
  const { dependencies } = readJson(join(REPOSITORY, 'package.json')) as { dependencies: object };
  await build({
    absWorkingDir: REPOSITORY,
    entryPoints: { cli: 'cli/main.ts' },
    outdir: join(folder, 'dist/lib'),
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    banner: {
      js: "import { createRequire as load } from 'node:module'; const require = load(import.meta.url);",
    },
    external: Object.keys(dependencies).filter((name) => name !== 'zod'),
    plugins: [
      {
        name: 'patches',
        setup: (bundler) =>
          bundler.onLoad({ filter: /\.ts$/ }, ({ path }) => {
            const contents = sources.get(path);
            return contents === undefined ? undefined : { contents, loader: 'ts' };
          }),
      },
    ],
  });
  writeFileSync(join(folder, 'package.json'), '{ "type": "module" }');
  symlinkSync(join(REPOSITORY, 'node_modules'), join(folder, 'node_modules'), 'junction');
  copyFileSync(join(REPOSITORY, 'cli.js'), join(folder, 'cli.js'));
  return join(folder, 'cli.js');
}
