import { afterAll, describe, expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { MUTANTS } from './mutants.ts';
import { runMutant } from './mutants/mutant.ts';

/** Each mutant must be detected within this many seeds. */
const SEEDS = 60;
/**
 * If this environment variable is set, a Markdown table of the results is written to the path that it
 * contains.
 */
const TABLE_VARIABLE = 'RUMEUR_MUTANTS_TABLE';

const rows: string[] = [];

afterAll(() => {
  const path = process.env[TABLE_VARIABLE];
  if (path) {
    const lines = ['| Mutant | Seeds | Violation |', '| - | -: | - |', ...rows];
    writeFileSync(path, `${lines.join('\n')}\n`);
  }
});

describe('the simulator detects each mutant', () => {
  test.each(MUTANTS.map((mutant) => [mutant.name, mutant] as const))('%s', (_, mutant) => {
    const { seeds, finding } = runMutant(mutant, SEEDS);
    const violation = finding ? `${finding.kind}: ${finding.message}` : `nothing in ${seeds} seeds`;
    rows.push(`| ${mutant.name} | ${seeds} | \`${finding?.kind ?? 'nothing'}\` |`);
    expect(violation).toMatch(mutant.expected);
  });
});
