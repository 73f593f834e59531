// esbuild creates a chunk for each distinct set of entry points that reach a module, and counts every
// `import()` as an entry point. It does not know that a lazy module runs after its importer has loaded, so it
// cuts the loaded code into many small chunks. This plugin states that order, and esbuild keeps the code whole.
import { join, relative } from 'node:path';

const NAMESPACE = 'lazy';

/**
 * Replaces the target of an `import()` with a module that imports the loaded code and re-exports the target.
 * @param root the directory that the paths in `rules` are relative to
 * @param rules pairs of a pattern for the path of the importer, and the module that has always been loaded
 *   when such an importer calls `import()`
 */
export const mergeChunks = (root, rules) => ({
  name: 'merge-chunks',
  setup(bundler) {
    bundler.onResolve({ filter: /^\./ }, ({ kind, importer, path, resolveDir }) => {
      const toPosix = (file) => relative(root, file).replaceAll('\\', '/');
      const loaded = rules.find(([pattern]) => pattern.test(toPosix(importer)))?.[1];
      if (kind !== 'dynamic-import' || loaded === undefined) return undefined;
      return { namespace: NAMESPACE, path: toPosix(join(resolveDir, path)), suffix: `?${loaded}` };
    });
    bundler.onLoad({ filter: /./, namespace: NAMESPACE }, ({ path, suffix }) => ({
      contents: `import './${suffix.slice(1)}'; export * from './${path}';`,
      resolveDir: root,
    }));
  },
});

/** These folders call `import()` only in a running peer. */
export const PEER_RULE = [/^src\/(node|server|services)\//, 'src/node/peer.ts'];
