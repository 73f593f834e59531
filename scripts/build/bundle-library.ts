// Bundles the library and the command line into dist/lib, because Node.js loads a few chunks faster than a thousand
// modules. The entry points share the chunks, so a class such as `RumeurError` exists once. Lazy imports stay lazy.
import { readFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { build, type Plugin } from 'esbuild';
import manifest from '../../package.json' with { type: 'json' };
import { ROOT } from '../setup.ts';
import { formatNotices, listBundledPackages } from '../supply-chain/bundled.ts';
import { ENTRIES } from './entries.ts';
import { mergeChunks } from './merge-chunks.ts';
import { optionalImports } from './optional-imports.ts';
import { addWebpackGuard } from './webpack-guard.ts';
import { type Files, removeOtherFiles, writeFiles } from './write-files.ts';

const LIB = join(ROOT, 'dist/lib');
const ENTRY_POINTS = {
  ...Object.fromEntries(ENTRIES.map(({ source, name }) => [name, `src/${source}.ts`])),
  // The `node` condition of "./client" adds code that browsers must not load, and `browser` leaves out more.
  'client-node': 'src/client/connect-node.ts',
  'client-browser': 'src/client/connect-browser.ts',
  'edge-runtime': 'scripts/build/edge-runtime.ts',
  cli: 'cli/main.ts',
  'playground-peer': 'cli/demo/playground/peer-main.ts',
  'watchdog-main': 'cli/lock/watchdog-main.ts',
};
const PACKAGES = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });
/**
 * Dependencies stay outside the bundle, so that users can update them. Zod is the exception, because
 * loading its 95 modules is slow. It is still a dependency, because the types import it.
 */
const EXTERNAL_PACKAGES = PACKAGES.filter((name) => name !== 'zod');

/** An ES module cannot call `require`, so a CommonJS source is copied next to the bundle. */
const copyCommonJs = (files: Files): Plugin => ({
  name: 'copy-commonjs',
  setup(bundler) {
    bundler.onResolve({ filter: /^\..*\.cjs$/ }, ({ path, resolveDir }) => {
      files.set(join(LIB, basename(path)), readFileSync(join(resolveDir, path)));
      return { path: `./${basename(path)}`, external: true };
    });
  },
});

/** Returns the folders of the packages that the bundle contains. */
export async function bundleLibrary({ keepsOldChunks }: { keepsOldChunks: boolean }): Promise<string[]> {
  const files: Files = new Map();
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: ENTRY_POINTS,
    outdir: LIB,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    external: EXTERNAL_PACKAGES,
    inject: ['scripts/build/real-timers.ts'],
    plugins: [copyCommonJs(files), optionalImports, mergeChunks],
    write: false,
    metafile: true,
    logLevel: 'warning',
  });
  for (const { path, text } of outputFiles) files.set(path, text);
  addWebpackGuard(LIB, files);
  const packages = listBundledPackages([metafile]);
  files.set(join(LIB, 'LICENSES.txt'), formatNotices(packages));
  writeFiles(files);
  if (!keepsOldChunks) removeOtherFiles(LIB, files);
  return packages;
}
