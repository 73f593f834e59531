// Users bundle the library again, with Next.js, Vite or esbuild. Two kinds of `import()` must survive that
// without any setting: an optional driver, which may not be installed, and a user's module, whose path is
// known only at run time. The sources use one plain form for each, and these plugins rewrite it.
import { readFileSync } from 'node:fs';

/** Matches the first call in `import('pg').catch(rejectMissingDriver('pg'))`. */
const DRIVER_IMPORT = /import\(('[^']+')\)(?=\s*\.catch\(\s*rejectMissingDriver\()/g;
const USER_IMPORT = 'import(pathToFileURL(';
/** Leaves an `import()` to the runtime. Turbopack obeys the comment of webpack. */
const IGNORE = '/* webpackIgnore: true */ /* @vite-ignore */';

const rewriteImports = ({ driver, userModule }) => ({
  name: 'optional-imports',
  setup(bundler) {
    bundler.onLoad({ filter: /\.ts$/, namespace: 'file' }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      const contents = source.replace(DRIVER_IMPORT, driver).replaceAll(USER_IMPORT, userModule);
      return { contents, loader: 'ts' };
    });
  },
});

/** esbuild accepts a missing package before `.catch`, and Vite accepts a missing optional peer dependency. */
export const optionalModuleImports = rewriteImports({
  driver: 'import(/* webpackIgnore: true */ $1)',
  userModule: `import(${IGNORE} pathToFileURL(`,
});

/**
 * The CommonJS build replaces `import()` with `require`. Bundlers accept a missing package only if its
 * `require` is inside a `try` block.
 */
export const optionalCommonJsImports = rewriteImports({
  driver: `(async () => {
    try { const driver = require($1); return { default: driver, ...driver }; } catch (error) { throw error; }
  })()`,
  userModule: 'importUrl(pathToFileURL(',
});

/** `require` cannot load a URL. esbuild does not transform a footer, so this `import()` stays. */
export const COMMONJS_FOOTER = `function importUrl(url) { return import(${IGNORE} url); }`;
