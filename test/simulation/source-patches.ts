/** Builds mutants by patching the source, so that the production code needs no test switches. */
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';

const ROOT = join(import.meta.dirname, '../..');

/** A text replacement. `file` is relative to `src` and has no extension. `text` must occur exactly once. */
export type SourcePatch = readonly [file: string, text: string, replacement: string];

/**
 * Returns the patched text of each affected file, by absolute path.
 * @throws Error if a patch does not match exactly once
 */
export function patchSources(patches: readonly SourcePatch[]): Map<string, string> {
  const sources = new Map<string, string>();
  for (const [file, text, replacement] of patches) {
    const path = join(ROOT, 'src', `${file}.ts`);
    const source = sources.get(path) ?? readFileSync(path, 'utf8');
    const parts = source.split(text);
    if (parts.length !== 2) {
      throw new Error(`${file}.ts contains ${JSON.stringify(text)} ${parts.length - 1} times, expected once`);
    }
    sources.set(path, parts.join(replacement));
  }
  return sources;
}

/** Bundles the module `entry` with the patches applied, and imports it. */
export async function importPatched<Module>(entry: string, patches: readonly SourcePatch[]): Promise<Module> {
  const sources = patchSources(patches);
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-mutant-'));
  const outfile = join(folder, 'mutant.mjs');
  try {
    await build({
      entryPoints: [join(ROOT, entry)],
      outfile,
      bundle: true,
      format: 'esm',
      platform: 'node',
      logLevel: 'error',
      plugins: [
        {
          name: 'mutant',
          setup: (builder) =>
            builder.onLoad({ filter: /\.ts$/ }, ({ path }) => {
              const contents = sources.get(path);
              return contents === undefined ? undefined : { contents, loader: 'ts' };
            }),
        },
      ],
    });
    return (await import(pathToFileURL(outfile).href)) as Module;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
