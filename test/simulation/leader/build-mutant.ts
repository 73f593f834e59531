import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import type { LeaderMutant } from './mutants.js';
import type { runLeaderSeed } from './run-seed.js';

/**
 * Returns a consensus source file with the mutant's patches applied.
 * @throws Error if a patch does not match exactly once
 */
export function patchSource(root: string, { name, patches }: LeaderMutant, file: string): string {
  let source = readFileSync(join(root, 'src/replica/consensus', `${file}.ts`), 'utf8');
  for (const [, text, replacement] of patches.filter(([which]) => which === file)) {
    const parts = source.split(text);
    if (parts.length !== 2)
      throw new Error(
        `mutant "${name}": ${file}.ts contains ${JSON.stringify(text)} ${parts.length - 1} times, expected once`,
      );
    source = parts.join(replacement);
  }
  return source;
}

/** Bundles the simulation with the mutant's patches, so that the production code needs no test switches. */
export async function buildMutant(root: string, mutant: LeaderMutant): Promise<typeof runLeaderSeed> {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-mutant-'));
  const outfile = join(folder, 'run-seed.mjs');
  try {
    await build({
      entryPoints: [join(root, 'test/simulation/leader/run-seed.ts')],
      outfile,
      bundle: true,
      format: 'esm',
      platform: 'node',
      logLevel: 'error',
      plugins: [
        {
          name: 'mutant',
          setup: (builder) =>
            builder.onLoad({ filter: /src[\\/]replica[\\/]/ }, ({ path }) => ({
              contents: patchSource(
                root,
                mutant,
                relative(join(root, 'src/replica/consensus'), path)
                  .replaceAll('\\', '/')
                  .replace(/\.ts$/, ''),
              ),
              loader: 'ts',
            })),
        },
      ],
    });
    return ((await import(pathToFileURL(outfile).href)) as { runLeaderSeed: typeof runLeaderSeed })
      .runLeaderSeed;
  } finally {
    rmSync(folder, { recursive: true });
  }
}
