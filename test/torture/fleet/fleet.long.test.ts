import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { ROOT } from '../../tools/markdown.ts';

const TIMEOUT_MS = 600_000;

test(
  '16 peers in a partial view recover from the loss of a third, and from a partition',
  async () => {
    const argv = [join(ROOT, 'scripts/run.ts'), 'torture', 'fleet', '--peers', '16'];
    const { stdout } = await promisify(execFile)(process.execPath, argv, { timeout: TIMEOUT_MS });
    expect(stdout).toContain('passed in');
  },
  TIMEOUT_MS,
);
