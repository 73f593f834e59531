// Bundles console/ into dist/console. The bundles contain their dependencies, so users need not install them.
import { join } from 'node:path';
import { promisify } from 'node:util';
import { brotliCompress, constants } from 'node:zlib';
import { build, type BuildOptions, type Metafile, type Plugin } from 'esbuild';
import { ROOT } from '../setup.ts';
import { formatNotices, listBundledPackages } from '../supply-chain/bundled.ts';
import { type Files, removeOtherFiles, writeFiles } from './write-files.ts';

const CONSOLE = join(ROOT, 'dist/console');
/** The Node.js modules that node-shims.ts replaces. Importing any other module or name fails the build. */
const SHIMMED_MODULES = ['buffer', 'crypto', 'net', 'timers/promises', 'zlib'];

/**
 * The console passes its own WebSocket transport to Engine.IO. This plugin empties Engine.IO's table of
 * default transports, so that the bundler can drop HTTP long-polling and WebTransport.
 */
const withoutDefaultTransports: Plugin = {
  name: 'without-default-transports',
  setup(bundler) {
    bundler.onLoad({ filter: /engine\.io-client.*transports[\\/]index\.js$/ }, () => ({
      contents: 'export const transports = {};',
    }));
    // This module has side effects, so the bundler would keep it even when it is unused.
    bundler.onLoad({ filter: /engine\.io-client.*polling-xhr\.js$/ }, () => ({
      contents: 'export const XHR = undefined;',
    }));
    // This module also has side effects. Only long-polling needs it, to decode base64.
    bundler.onLoad({ filter: /engine\.io-parser.*base64-arraybuffer\.js$/ }, () => ({
      contents: 'export const decode = undefined;',
    }));
  },
};

/** The console polls and opens no stream. The bundler cannot see that, because classes refer to these modules. */
const withoutStreams: Plugin = {
  name: 'without-streams',
  setup(bundler) {
    bundler.onLoad({ filter: /client[\\/]cluster[\\/]resuming-stream\.ts$/ }, () => ({
      contents: 'export const ResumingStream = undefined;',
    }));
    bundler.onLoad({ filter: /client[\\/]remote-streams\.ts$/ }, () => ({
      contents: 'export class RemoteStreams { size = 0; }',
    }));
  },
};

/** Calls of `h` compress better than those of the automatic JSX runtime, which the tsconfig would select. */
const CLASSIC_JSX = { jsxFactory: 'h', jsxFragment: 'Fragment', inject: ['preact'], tsconfigRaw: {} };

/** The highest level takes twice as long and saves only 2%, so only the files of the first page have it. */
const BROTLI_LEVEL = { firstPage: 11, later: 10 };

/** Adds the compressed bundles to `files`, and returns the esbuild metafile that lists their inputs. */
async function bundle(files: Files, options: BuildOptions, level = BROTLI_LEVEL.later): Promise<Metafile> {
  const { outputFiles, metafile } = await build({
    absWorkingDir: ROOT,
    outdir: CONSOLE,
    bundle: true,
    minify: true,
    // The page declares UTF-8, so other characters need no escapes.
    charset: 'utf8',
    format: 'esm',
    target: 'es2023',
    logLevel: 'warning',
    ...options,
    write: false,
    metafile: true,
  });
  const params = { [constants.BROTLI_PARAM_QUALITY]: level };
  for (const { path, contents } of outputFiles) {
    files.set(`${path}.br`, await promisify(brotliCompress)(contents, { params }));
  }
  return metafile;
}

/** Returns the folders of the packages that the bundles contain. */
export async function bundleConsole(): Promise<string[]> {
  const files: Files = new Map();
  const metafiles = await Promise.all([
    bundle(
      files,
      {
        entryPoints: ['console/main.tsx', 'console/style.css'],
        plugins: [withoutDefaultTransports, withoutStreams],
        ...CLASSIC_JSX,
      },
      BROTLI_LEVEL.firstPage,
    ),
    bundle(files, { entryPoints: ['src/reporting/space/measure-space.ts'] }),
    bundle(files, {
      entryPoints: { worker: 'console/simulate/worker/main.ts' },
      alias: Object.fromEntries(
        SHIMMED_MODULES.map((name) => [`node:${name}`, './console/simulate/worker/node-shims.ts']),
      ),
    }),
  ]);
  const packages = listBundledPackages(metafiles);
  files.set(join(CONSOLE, 'LICENSES.txt'), formatNotices(packages));
  writeFiles(files);
  removeOtherFiles(CONSOLE, files);
  return packages;
}
