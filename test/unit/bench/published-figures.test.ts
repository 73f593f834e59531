import { expect, test } from '@jest/globals';
import { renderDocs } from '../../../bench/report/docs-report.ts';
import { readRepositoryFile } from '../../../bench/report/pages.ts';
import type { BenchResults } from '../../../bench/report/results.ts';
import { renderAppDocs } from '../../../bench/scenarios/app/report.ts';
import { limits } from '../../../bench/scenarios/core/machine-limits.ts';

const readResults = (path: string): BenchResults => JSON.parse(readRepositoryFile(path));

test('the README, the page and its charts show the recorded results', () => {
  const core = readResults('bench/results.json');
  const machineLimits = core.scenarios['limits'];
  const notes = machineLimits ? [limits.formatNote?.(machineLimits.rounds) ?? ''] : [];
  const rendered = [
    ...Object.entries(renderDocs(core, notes, readRepositoryFile)),
    ...Object.entries(renderAppDocs(readResults('bench/app-results.json'), readRepositoryFile)),
  ];
  const outdated = rendered.filter(([path, text]) => text !== readRepositoryFile(path));
  expect(outdated.map(([path]) => path)).toEqual([]);
});
