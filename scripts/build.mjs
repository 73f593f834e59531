// Builds dist/ from the sources.
// With --bundles, it builds only what users run. With --package, it adds the types, which completes the
// published package. Without an option, it also compiles the tests and the benchmarks.
import { copyFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { basename } from 'node:path';
import { fileURLToPath } from 'node:url';
import { BUNDLES, FULL_BUILD, removeStamp, writeStamp } from './build-stamps.mjs';
import { mergeChunks, PEER_RULE } from './merge-chunks.mjs';
import { installAllPackages, installBasicPackages, runOrExit } from './setup.mjs';
import { BUNDLED_LIST, writeNotices } from './supply-chain/bundled.mjs';
import { addWebpackGuard } from './webpack-guard.mjs';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const BUNDLE = `${ROOT}dist/bin`;
const { dependencies, peerDependencies } = JSON.parse(readFileSync(`${ROOT}package.json`, 'utf8'));
const PACKAGES = Object.keys({ ...dependencies, ...peerDependencies });
/**
 * Dependencies stay outside the bundles, so that users can update them. Zod is the exception, because
 * loading its 95 modules is slow.
 */
const EXTERNAL_PACKAGES = PACKAGES.filter((name) => name !== 'zod');
/** ESM-only dependencies, which `require` cannot load in every environment. */
const ESM_ONLY_PACKAGES = [
  'asn1js',
  'cookie',
  'jose',
  'nanoid',
  'quick-lru',
  'tinyqueue',
  '@peculiar/asn1-schema',
  '@peculiar/asn1-x509',
];
/** The compiler does not copy this CommonJS file to dist/. */
const COMMONJS_CLIENT = 'src/net/socket-io-client.cjs';
/** Every command starts in cli/main.ts. A playground peer does not, but loading that module has no effect. */
const CLI_RULE = [/^(cli|src)\//, 'cli/main.ts'];

const DEFINE_REQUIRE =
  "import { createRequire as requireFrom } from 'node:module'; const require = requireFrom(import.meta.url);";

/** esbuild adds the banner to every chunk. An empty line in its place keeps the source map valid. */
function removeUnusedRequire(file) {
  const code = readFileSync(file, 'utf8').replace(DEFINE_REQUIRE, '');
  if (!/\brequire\b/.test(code)) writeFileSync(file, code);
}

/** Bundles the code that cli.js runs, because Node.js loads a few chunks faster than hundreds of modules. */
async function bundleCommands() {
  const { build } = await import('esbuild');
  const { COMPACT } = await import('./build-package.mjs');
  const { metafile } = await build({
    absWorkingDir: ROOT,
    entryPoints: {
      main: 'cli/main.ts',
      'playground-peer': 'cli/demo/playground/peer-main.ts',
      'watchdog-main': 'cli/lock/watchdog-main.ts',
    },
    outdir: BUNDLE,
    bundle: true,
    splitting: true,
    format: 'esm',
    platform: 'node',
    banner: { js: DEFINE_REQUIRE },
    external: EXTERNAL_PACKAGES,
    plugins: [mergeChunks(ROOT, [PEER_RULE, CLI_RULE])],
    ...COMPACT,
    // Enough for stack traces.
    sourcemap: true,
    sourcesContent: false,
    metafile: true,
    logLevel: 'warning',
  });
  const current = new Set(Object.keys(metafile.outputs).map((path) => basename(path)));
  for (const file of readdirSync(BUNDLE)) {
    if (!current.has(file)) rmSync(`${BUNDLE}/${file}`);
    else if (file.endsWith('.js')) removeUnusedRequire(`${BUNDLE}/${file}`);
  }
  return writeNotices(ROOT, 'dist/bin/LICENSES.txt', [metafile]);
}

/** Exits the process if the compiler fails. */
function compile(project) {
  const tsc = createRequire(import.meta.url)
    .resolve('typescript-7/package.json')
    .replace('package.json', 'bin/tsc');
  runOrExit('The compiler', process.execPath, [tsc, '-p', project]);
}

async function buildBundles() {
  console.error('Building the command line, the library and the console. This takes a few seconds.');
  // An interrupted build must not count as complete.
  removeStamp(FULL_BUILD);
  removeStamp(BUNDLES);
  const cliPackages = await bundleCommands();
  const { bundleCommonJs, bundleModules } = await import('./build-package.mjs');
  const libraries = [
    ...(await bundleCommonJs(EXTERNAL_PACKAGES.filter((name) => !ESM_ONLY_PACKAGES.includes(name)))),
    await bundleModules(EXTERNAL_PACKAGES),
  ];
  addWebpackGuard(`${ROOT}dist`);
  const libraryPackages = writeNotices(ROOT, 'dist/LICENSES.txt', libraries);
  const { consolePackages } = await import('./build-console.mjs');
  writeFileSync(
    `${ROOT}${BUNDLED_LIST}`,
    JSON.stringify([...cliPackages, ...libraryPackages, ...consolePackages]),
  );
  writeStamp(BUNDLES);
}

/** Emits the declarations without checking the sources, which would need the types of every optional library. */
async function buildTypes() {
  console.error('Writing the types.');
  compile('tsconfig.types.json');
  const { copyPublicTypes } = await import('./build-package.mjs');
  copyPublicTypes();
}

/** Compiles each module separately. Tests and benchmarks run this output; only its types are published. */
async function buildTypesAndTests() {
  console.error('Compiling the types, the tests and the benchmarks. This can take half a minute.');
  compile('tsconfig.build.json');
  copyFileSync(`${ROOT}${COMMONJS_CLIENT}`, `${ROOT}dist/${COMMONJS_CLIENT}`);
  const { copyPublicTypes } = await import('./build-package.mjs');
  copyPublicTypes();
  writeStamp(FULL_BUILD);
}

/** Accepts the install of any package manager, also in a parent folder. */
function isInstalled(name) {
  const folders = createRequire(import.meta.url).resolve.paths(name);
  return folders.some((folder) => existsSync(`${folder}/${name}`));
}

if (process.argv.includes('--bundles')) {
  if (!isInstalled('esbuild')) installBasicPackages();
  await buildBundles();
} else if (process.argv.includes('--package')) {
  // `npm pack` runs the build in a fresh clone.
  if (!isInstalled('typescript-7')) installBasicPackages();
  await buildBundles();
  await buildTypes();
} else {
  if (!isInstalled('jest')) installAllPackages();
  await buildBundles();
  await buildTypesAndTests();
}
