/** Tests the tarball with the dependencies that a user gets today, which may be newer than our lock file. */
import { afterAll, beforeAll, expect, jest, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../../tools/markdown.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { FIXTURE, RUN_TIMEOUT_MS, runIn } from './installed-project.ts';

jest.setTimeout(RUN_TIMEOUT_MS);

let project: UserProject;
let tarball: string;

beforeAll(async () => {
  project = await createUserProject(['publint@0.3.25', '@arethetypeswrong/cli@0.18.6'], FIXTURE);
  tarball = readdirSync(project.directory).find((name) => name.endsWith('.tgz')) as string;
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

test('publint reports nothing', async () => {
  expect(await runIn(project.directory, ['node_modules/.bin/publint', tarball])).toContain('All good!');
});

test('arethetypeswrong reports nothing', async () => {
  // Its other profiles describe compilers that do not know that `require` loads ES modules.
  const command = ['node_modules/.bin/attw', '--profile=esm-only', '--format=ascii', tarball];
  // It exits with an error if it finds a problem.
  expect(await runIn(project.directory, command)).toContain('rumeur/client');
});

test.each(['engine.io', 'engine.io-client'])('only the pinned version of %s is installed', async (name) => {
  const { dependencies } = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8')) as {
    dependencies: Record<string, string>;
  };
  const copies: unknown = JSON.parse(await runIn(project.directory, ['npm', 'query', `[name="${name}"]`]));
  expect(copies).toMatchObject([{ version: dependencies[name] }]);
});

test.each(['database', 'events-peer'])('the compliance suite %s passes', async (suite) => {
  const preload = `--import=${join(FIXTURE, 'replace-sources.mjs')}`;
  const command = [process.execPath, preload, 'node_modules/jest/bin/jest.js'];
  const options = ['--json', '--runInBand', `test/integration/compliance/${suite}.test.ts`];
  const variables = { RUMEUR_TEST: undefined, USER_PROJECT: project.directory };
  const result: unknown = JSON.parse(await runIn(ROOT, [...command, ...options], variables));
  expect(result).toMatchObject({ success: true, numPassedTestSuites: 1 });
});
