// esbuild creates a chunk for each distinct set of entry points that reach a module, and counts every `import()` as
// an entry point. It does not know that a peer has loaded before its lazy modules, so it cuts the engine into many
// small chunks, and a peer takes a sixth longer to start. This plugin states that order.
import { join, relative } from 'node:path';
import type { Plugin } from 'esbuild';
import { ROOT } from '../setup.ts';

const NAMESPACE = 'lazy';
/** These folders call `import()` only in a running peer. */
const PEER_FOLDERS = /^src\/(node|server|services)\//;

const toSourcePath = (file: string): string => relative(ROOT, file).replaceAll('\\', '/');

/** Replaces the target of a peer's `import()` with a module that imports the peer and re-exports the target. */
export const mergeChunks: Plugin = {
  name: 'merge-chunks',
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ kind, importer, path, resolveDir }) => {
      if (kind !== 'dynamic-import' || !PEER_FOLDERS.test(toSourcePath(importer))) return undefined;
      return { namespace: NAMESPACE, path: toSourcePath(join(resolveDir, path)) };
    });
    bundler.onLoad({ filter: /./, namespace: NAMESPACE }, ({ path }) => ({
      contents: `import './src/node/peer.ts'; export * from './${path}';`,
      resolveDir: ROOT,
    }));
  },
};
