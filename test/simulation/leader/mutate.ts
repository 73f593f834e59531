import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import type { Mutant } from './mutants.js';
import type { play } from './play.js';

/** A file of the leader's part as a mutant has it. @throws where a patch does not fit any more */
export function patched(root: string, { name, patches }: Mutant, file: string): string {
  let source = readFileSync(join(root, 'src/replica/consensus', `${file}.ts`), 'utf8');
  for (const [, text, instead] of patches.filter(([which]) => which === file)) {
    const parts = source.split(text);
    if (parts.length !== 2)
      throw new Error(`mutant "${name}": ${file}.ts has ${JSON.stringify(text)} ${parts.length - 1} times`);
    source = parts.join(instead);
  }
  return source;
}

/** The simulation over a product that is built with the mutant's patches: so the product itself has no switches. */
export async function mutate(root: string, mutant: Mutant): Promise<typeof play> {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-mutant-'));
  const outfile = join(folder, 'play.mjs');
  try {
    await build({
      entryPoints: [join(root, 'test/simulation/leader/play.ts')],
      outfile,
      bundle: true,
      format: 'esm',
      platform: 'node',
      logLevel: 'error',
      plugins: [
        {
          name: 'mutant',
          setup: (builder) =>
            builder.onLoad({ filter: /replica[\\/]consensus[\\/]/ }, ({ path }) => ({
              contents: patched(
                root,
                mutant,
                path.replaceAll('\\', '/').replace(/^.*\/replica\/consensus\/|\.ts$/g, ''),
              ),
              loader: 'ts',
            })),
        },
      ],
    });
    return ((await import(pathToFileURL(outfile).href)) as { play: typeof play }).play;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
