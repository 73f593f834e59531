/** Each test lists backups in a process whose name lookups keep the socket from connecting. */
import { expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { devNull } from 'node:os';
import { promisify } from 'node:util';
import { ROOT } from '../../../tools/markdown.ts';
import { NODE } from '../../../tools/test-peer.ts';

const TIMEOUT_MS = 60_000;
const VARIABLES = {
  AWS_ENDPOINT_URL: 'http://s3.test',
  AWS_ACCESS_KEY_ID: 'key',
  AWS_SECRET_ACCESS_KEY: 'secret',
  AWS_MAX_ATTEMPTS: '1',
  AWS_EC2_METADATA_DISABLED: 'true',
  AWS_CONFIG_FILE: devNull,
  AWS_SHARED_CREDENTIALS_FILE: devNull,
};

/** Returns the error message, once the process has exited by itself. */
async function listAndExit(lookup: string, timeoutMs: number): Promise<string> {
  const program = `import dns from 'node:dns';
    import { S3Target } from './src/backup/targets/s3-target.ts';
    dns.lookup = ${lookup};
    const target = await S3Target.open('s3://bucket', { timeoutMs: ${timeoutMs} });
    const running = setInterval(() => undefined, 1000);
    await target.list().catch((error) => console.log(error.message));
    clearInterval(running);`;
  const options = { cwd: ROOT, env: VARIABLES, timeout: TIMEOUT_MS };
  const { stdout } = await promisify(execFile)(NODE, ['--input-type=module', '--eval', program], options);
  return stdout;
}

test(
  'a connection that never opens times out',
  async () => {
    expect(await listAndExit('() => undefined', 50)).toContain('ETIMEDOUT');
  },
  TIMEOUT_MS,
);

test(
  'a connection that fails late leaves no timer that keeps the process alive',
  async () => {
    // The SDK's own limit for a connection starts its timer after one second.
    const failLate = `(host, options, done) =>
      setTimeout(done, 1500, Object.assign(new Error('no such host'), { code: 'ENOTFOUND' }))`;
    expect(await listAndExit(failLate, 10 * TIMEOUT_MS)).toContain('ENOTFOUND');
  },
  TIMEOUT_MS,
);
