// Users bundle the library again, with Next.js, Vite or esbuild. Two kinds of `import()` must survive that
// without any setting: an optional driver, which may not be installed, and a user's module, whose path is
// known only at run time. The sources use one plain form for each, and this plugin marks it.
import { readFileSync } from 'node:fs';
import type { Plugin } from 'esbuild';

/** Matches the first call in `import('pg').catch(rejectMissingDriver('pg'))`. */
const DRIVER_IMPORT = /import\(('[^']+')\)(?=\s*\.catch\(\s*rejectMissingDriver\()/g;
/**
 * Turbopack obeys the comment of webpack. esbuild accepts a missing package before `.catch`, and Vite accepts a
 * missing optional peer dependency.
 */
const MARKED_DRIVER_IMPORT = 'import(/* webpackIgnore: true */ $1)';
const USER_IMPORT = 'import(pathToFileURL(';
const MARKED_USER_IMPORT = 'import(/* webpackIgnore: true */ /* @vite-ignore */ pathToFileURL(';

export const optionalImports: Plugin = {
  name: 'optional-imports',
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/, namespace: 'file' }, ({ path }) => {
      const contents = readFileSync(path, 'utf8')
        .replace(DRIVER_IMPORT, MARKED_DRIVER_IMPORT)
        .replaceAll(USER_IMPORT, MARKED_USER_IMPORT);
      return { contents, loader: 'ts' };
    });
  },
};
