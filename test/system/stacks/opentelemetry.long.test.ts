import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { ROOT } from '../../tools/markdown.ts';
import { createUserProject, INSTALL_TIMEOUT_MS, type UserProject } from '../../tools/user-project.ts';
import { writeGuideFiles } from './guide-files.ts';

const PACKAGES = ['@opentelemetry/api@1.9.1', '@opentelemetry/sdk-trace-node@2.12.2'];
const STATUS_UNSET = 0;
const STATUS_ERROR = 2;

let project: UserProject;
beforeAll(async () => {
  project = await createUserProject(PACKAGES, `${ROOT}test/system/stacks/opentelemetry`);
}, INSTALL_TIMEOUT_MS);
afterAll(() => project.remove());

test('the recipe of the guide creates one span per call, under the active span', async () => {
  await writeGuideFiles('docs/guides/monitoring.md', project.directory);
  const { stdout } = await promisify(execFile)(process.execPath, ['app.mjs'], { cwd: project.directory });
  const spans = [
    { name: 'set default', status: STATUS_UNSET },
    { name: 'get default', status: STATUS_ERROR, error: 'KEY_INVALID' },
  ];
  expect(JSON.parse(stdout)).toEqual({
    client: spans,
    cluster: spans,
    commonjs: spans,
    shared: spans,
    peer: spans,
  });
});
