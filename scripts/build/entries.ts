// The entry points of the library come from "exports" in package.json: ./dist/types/x.d.ts is the export of src/x.ts.
// To add one, copy an entry of "exports". Use only named exports, and no top-level `await`, which `require` refuses.
// If it needs Node.js, keep its "edge-light" condition, and add its exports to edge-runtime.ts.
import { basename } from 'node:path';
import manifest from '../../package.json' with { type: 'json' };

/** `source` is relative to src/, and `name` to dist/lib/. Neither has an extension. */
export const ENTRIES = Object.values(manifest.exports)
  .filter((conditions) => typeof conditions !== 'string')
  .map((conditions) => ({
    source: conditions.types.replace('./dist/types/', '').replace('.d.ts', ''),
    name: basename(conditions.default, '.js'),
  }));
