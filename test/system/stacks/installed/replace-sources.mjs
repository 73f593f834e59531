// Preload it in a test run, to replace the sources with the package that is installed in `USER_PROJECT`.
import { registerHooks } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const LIB = join(process.env.USER_PROJECT, 'node_modules/rumeur/dist/lib');
const ENTRIES = { 'src/index.ts': 'index.js', 'src/client/connect.ts': 'client.js' };

registerHooks({
  resolve(specifier, context, resolveNext) {
    const source = specifier.replace(/^(\.\.\/)+/, '');
    if (Object.hasOwn(ENTRIES, source)) {
      return resolveNext(pathToFileURL(join(LIB, ENTRIES[source])).href, context);
    }
    if (/^src\/(node|client)\//.test(source)) throw new Error(`import an entry point instead of ${source}`);
    return resolveNext(specifier, context);
  },
});
