import { importPatched, type SourcePatch } from '../source-patches.ts';
import type { LeaderMutant } from './mutants.ts';
import type { runLeaderSeed } from './run-seed.ts';

export const listPatches = ({ patches }: LeaderMutant): SourcePatch[] =>
  patches.map(([file, text, replacement]) => [`replica/consensus/${file}`, text, replacement]);

/** Bundles the simulation with the mutant's patches. */
export async function buildMutant(mutant: LeaderMutant): Promise<typeof runLeaderSeed> {
  const entry = 'test/simulation/leader/run-seed.ts';
  const bundle = await importPatched<{ runLeaderSeed: typeof runLeaderSeed }>(entry, listPatches(mutant));
  return bundle.runLeaderSeed;
}
