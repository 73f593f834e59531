import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { command } from '../../cli/commands/simulate.js';
import { parseCommand } from '../../cli/command-parser-and-help.js';
import { parseExperimentOptions } from '../../cli/simulate/options.js';
import { formatReport } from '../../cli/simulate/report.js';
import { runExperiment } from '../../simulator/experiment/experiment.js';
import { ROOT } from '../tools/markdown.js';

/**
 * Matches a `simulate` command in a documentation page, together with the next text block. That block shows
 * the command's output, either in full or only its first lines.
 */
const SHOWN = /node cli\.js simulate( [^\n`|]+)\n```\n(?:(?!```)[^])*?```text\n([^]*?)```/g;

/**
 * The simulator is deterministic, so its output changes only when the replica code changes. With
 * RUMEUR_WRITE_FIGURES=1, this test updates the documentation page instead of checking it.
 */
test.each(['docs/internals/simulator.md'])('%s shows the current output of `simulate`', (path) => {
  const file = join(ROOT, path);
  const page = readFileSync(file, 'utf8');
  const shown = [...page.matchAll(SHOWN)];
  expect(shown).toHaveLength(1);
  for (const [whole, words = '', former = ''] of shown) {
    const { options } = parseCommand('simulate', command, words.trim().split(' '));
    const printed = formatReport(runExperiment(parseExperimentOptions(options)));
    const part = printed
      .split('\n')
      .slice(0, former.split('\n').length - 1)
      .map((line) => `${line}\n`)
      .join('');
    if (process.env['RUMEUR_WRITE_FIGURES'] === '1') {
      writeFileSync(file, page.replace(whole, whole.replace(former, part)));
    } else {
      expect(former).toBe(part);
    }
  }
});
