/** Keyv's official test suite depends on Vitest and on a native SQLite module, so only this test installs it. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { RUN_TIMEOUT_MS, runIn } from './installed-project.ts';

let project: UserProject;

beforeAll(async () => {
  // The suite never loads SQLite, so its module need not be built.
  const packages = ['--ignore-scripts', '@keyv/test-suite@2.1.2', 'keyv@5.6.0', 'vitest@4.1.12'];
  project = await createUserProject(packages, join(ROOT, 'test/system/stacks/keyv'));
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

test(
  'the store passes the test suite of Keyv, embedded and remote',
  async () => {
    // The suite reads values within their short TTLs, which fails if the process stalls.
    const vitest = [
      process.execPath,
      'node_modules/vitest/vitest.mjs',
      'run',
      '--retry=2',
      '--reporter=json',
    ];
    const result = JSON.parse(await runIn(project.directory, vitest)) as {
      success: boolean;
      numPassedTests: number;
    };
    expect(result.success).toBe(true);
    expect(result.numPassedTests).toBeGreaterThan(50);
  },
  RUN_TIMEOUT_MS,
);
