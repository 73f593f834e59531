/** Runs the tests of docs/guides/embed.md, and further tests with fake timers, against the installed package. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { spawnSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { NODE } from '../../tools/test-peer.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';

const RUN_TIMEOUT_MS = 120_000;
const JEST = [
  '--experimental-vm-modules',
  'node_modules/jest/bin/jest.js',
  '--testTimeout=30000',
  '--runInBand',
];
const VITEST = ['node_modules/vitest/vitest.mjs', 'run', '--testTimeout=30000'];
/** The file for each test of the guide, in order. */
const GUIDE_FILES = ['guide.spec.mjs', 'guide-two-peers.mjs'];

let project: UserProject;

beforeAll(async () => {
  project = await createUserProject(
    ['jest@30.5.2', 'vitest@5.1.2'],
    join(ROOT, 'test/system/stacks/fake-timers'),
  );
  const blocks = parseCodeBlocks(readPage('docs/guides/embed.md')).filter(
    ({ language }) => language === 'mjs',
  );
  expect(blocks).toHaveLength(GUIDE_FILES.length);
  for (const [index, file] of GUIDE_FILES.entries()) {
    await writeFile(join(project.directory, file), blocks[index]?.text ?? '');
  }
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

const run = (args: readonly string[]) =>
  spawnSync(NODE, args, { cwd: project.directory, encoding: 'utf8', timeout: RUN_TIMEOUT_MS });

test.each([
  ['Jest', [...JEST, 'jest.spec.cjs']],
  ['Vitest', [...VITEST, 'guide.spec.mjs', 'vitest.spec.mjs']],
  ['node:test', ['--test', 'guide-two-peers.mjs', 'node.spec.cjs']],
])(
  'the tests pass under %s, and the runner exits',
  (_runner, args) => {
    const { status, stdout, stderr } = run(args);
    if (status !== 0) throw new Error(`the runner exited with ${String(status)}:\n${stdout}${stderr}`);
  },
  RUN_TIMEOUT_MS,
);
