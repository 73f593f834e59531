import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';

const PROGRAM = fileURLToPath(new URL('../../../bench/scenarios/lone-write.ts', import.meta.url));
const UNUSED_FEATURES = /consensus|repair|messaging|anti-entropy|waits\/|overlay|ephemeral|ttl-tracker/;

test('a lone set visits no feature that is not in use', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [PROGRAM, '--json']);
  const files = Object.keys(JSON.parse(stdout) as object);
  expect(files).toContain('replica/writes/blind-writes.ts');
  expect(files.filter((file) => UNUSED_FEATURES.test(file))).toEqual([]);
});
