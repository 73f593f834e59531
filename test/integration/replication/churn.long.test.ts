import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { runChurn } from './run-churn.js';

const ROUNDS = 3000;
/**
 * The value size is chosen so that the total number of bytes written is twice the allowed size of the data
 * files.
 */
const VALUE_BYTES = 15_000;
/** The allowed size of an almost empty log, in bytes. */
const SLACK = 16 * 2 ** 20;
const MAX_GROWTH = 0.1;

let folder: string;
beforeEach(async () => {
  folder = await mkdtemp(join(tmpdir(), 'rumeur-churn-'));
});
afterEach(() => rm(folder, { recursive: true, force: true }));

test('repeatedly setting and deleting keys does not grow the files on disk', async () => {
  const { warm, end, growth } = await runChurn({
    rounds: ROUNDS,
    warmUp: ROUNDS / 5,
    keys: 60,
    lasting: 100,
    valueBytes: VALUE_BYTES,
    peers: 2,
    durableWatermarkIntervalMs: 50,
    folder,
  });
  for (const { file, live } of [...warm, ...end]) {
    expect(file).toBeGreaterThanOrEqual(live);
    expect(live).toBeGreaterThan(0);
    expect(file).toBeLessThan(2.5 * live + SLACK);
  }
  expect(growth).toBeLessThan(MAX_GROWTH);
}, 60_000);
