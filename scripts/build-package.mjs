// Builds the library that users import: dist/lib (ES modules), dist/*.cjs (CommonJS) and dist/types.
// The entry points come from "exports" in package.json: ./dist/types/x.d.ts is the export of src/x.ts.
// To add one, copy an entry of "exports" and its line in "typesVersions". Use only named exports.
// If it needs Node.js, keep its "edge-light" condition, and add its exports to edge-runtime.mjs.
import { copyFileSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { mergeChunks, PEER_RULE } from './merge-chunks.mjs';
import { COMMONJS_FOOTER, optionalCommonJsImports, optionalModuleImports } from './optional-imports.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const LIB = join(ROOT, 'dist/lib');
const ENTRIES = Object.values(JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')).exports)
  .filter(({ types }) => types !== undefined)
  .map(({ types, import: output }) => ({
    source: types.require.replace(/^\.\/dist\/types\/|\.d\.ts$/g, ''),
    name: basename(output, '.js'),
  }));
/** The `node` condition of "./client". It has the same types, and adds code that browsers must not load. */
const NODE_CLIENT = { source: 'client/connect-node', name: 'client-node' };
/** Its `browser` condition, which leaves out the code that only Node.js runs. */
const BROWSER_CLIENT = { source: 'client/connect-browser', name: 'client-browser' };
const EDGE_ENTRY_POINT = { in: 'scripts/edge-runtime.mjs', out: 'edge-runtime' };
const CLIENT = ENTRIES.find(({ name }) => name === 'client');
const ERRORS = { source: 'model/base/errors', name: 'errors' };

/**
 * Minifies the two further copies of the engine, for CommonJS and for the CLI.
 * Names stay, so that stack traces are readable. The ES modules in dist/lib keep their formatting.
 * Licence comments are dropped, because LICENSES.txt has the same texts.
 */
export const COMPACT = { minifyWhitespace: true, minifySyntax: true, lineLimit: 1000, legalComments: 'none' };

/** Replaces the global timers in the library, so that the fake timers of a user's tests do not stop it. */
const REAL_TIMERS = ['scripts/real-timers.mjs'];

const toEntryPoint = ({ source, name }) => ({ in: `src/${source}.ts`, out: name });

/** An ES module cannot call `require`, so a CommonJS source is copied next to the bundle. */
const copyCommonJs = {
  name: 'copy-commonjs',
  setup(bundler) {
    bundler.onResolve({ filter: /^\..*\.cjs$/ }, ({ path, resolveDir }) => {
      copyFileSync(join(resolveDir, path), join(LIB, basename(path)));
      return { path: `./${basename(path)}`, external: true };
    });
  },
};

/**
 * The entry points share chunks, so a class such as `RumeurError` exists once. Lazy imports stay lazy.
 * @param external the packages that stay outside the bundle
 * @returns the esbuild metafile
 */
export async function bundleModules(external) {
  mkdirSync(LIB, { recursive: true });
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: [...ENTRIES, NODE_CLIENT, BROWSER_CLIENT].map(toEntryPoint).concat(EDGE_ENTRY_POINT),
    outdir: LIB,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    external,
    inject: REAL_TIMERS,
    plugins: [copyCommonJs, optionalModuleImports, mergeChunks(ROOT, [PEER_RULE])],
    metafile: true,
    logLevel: 'warning',
  });
  const current = new Set(Object.keys(metafile.outputs).map((path) => basename(path)));
  for (const file of readdirSync(LIB)) {
    if (current.has(file)) removeMemberComments(join(LIB, file));
    else if (file.endsWith('.js')) rmSync(join(LIB, file));
  }
  return metafile;
}

/** esbuild keeps the comments of members, which add a tenth. Editors read the doc comments from dist/types. */
function removeMemberComments(file) {
  const source = readFileSync(file, 'utf8');
  const withoutDocComments = source.replaceAll(/^ +\/\*\*\s.*?\*\/\n?/gms, '');
  writeFileSync(file, withoutDocComments.replaceAll(/^ +\/\/ .*\n/gm, ''));
}

/** esbuild cannot split CommonJS, so a bundle requires these entry points instead of copying them. */
const requireEntries = (entries) => ({
  name: 'require-entries',
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ path, resolveDir, kind }) => {
      const entry = entries.find(({ source }) => join(resolveDir, path) === join(ROOT, `src/${source}.ts`));
      return entry && kind !== 'entry-point' ? { path: `./${entry.name}.cjs`, external: true } : undefined;
    });
  },
});

/**
 * Bundles each entry point into one CommonJS file, for hosts such as Jest that cannot require an ES module.
 * @param external the packages that stay outside the bundle
 * @returns the esbuild metafiles
 */
export async function bundleCommonJs(external) {
  const [peer, ...others] = [...ENTRIES, NODE_CLIENT, ERRORS];
  // Only the file of the peer is worth a copy of Zod.
  const withZod = [...external, 'zod'];
  // All bundles require one errors.cjs, so that `instanceof` works.
  return [await bundleEach([peer], external, [ERRORS]), await bundleEach(others, withZod, [ERRORS, CLIENT])];
}

async function bundleEach(entries, external, required) {
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: entries.map(toEntryPoint),
    outdir: 'dist',
    outExtension: { '.js': '.cjs' },
    supported: { 'dynamic-import': false },
    define: { 'import.meta.url': '__filename' },
    bundle: true,
    format: 'cjs',
    alias: { 'node:timers/promises': './scripts/real-timer-promises.mjs' },
    platform: 'node',
    external,
    inject: REAL_TIMERS,
    plugins: [requireEntries(required), optionalCommonJsImports],
    footer: { js: COMMONJS_FOOTER },
    ...COMPACT,
    metafile: true,
    logLevel: 'warning',
  });
  return metafile;
}

/**
 * Copies the declarations that the entry points import, directly or not. Call it after the compiler.
 * They are marked as CommonJS, which both module systems can import, so one set serves both.
 */
export function copyPublicTypes() {
  rmSync(join(ROOT, 'dist/types'), { recursive: true, force: true });
  const modules = new Set(ENTRIES.map(({ source }) => join(source)));
  for (const module of modules) {
    const file = join(ROOT, 'dist/src', `${module}.d.ts`);
    const copy = join(ROOT, 'dist/types', `${module}.d.ts`);
    // On Windows, `cpSync` of some Node.js versions fails in a path with an accent (nodejs/node#61878).
    mkdirSync(dirname(copy), { recursive: true });
    copyFileSync(file, copy);
    for (const [, path] of readFileSync(file, 'utf8').matchAll(
      /(?:from |import\(?\s*)['"](\.[^'"]*)\.ts['"]/g,
    )) {
      modules.add(join(dirname(module), path));
    }
  }
  writeFileSync(join(ROOT, 'dist/types/package.json'), '{ "type": "commonjs" }\n');
  for (const { source, name } of ENTRIES) {
    writeFileSync(join(LIB, `${name}.d.ts`), `export * from '../types/${source}.js';\n`);
  }
}
