import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, test } from '@jest/globals';
import { isLong } from '../../tools/long.ts';

const CHILD = fileURLToPath(new URL('flood-child.mjs', import.meta.url));
const VALUE_BYTES = '100000';
const DURATION_MS = '800';

interface FloodResult {
  readonly written: number;
  readonly codes: Readonly<Record<string, number>>;
  readonly peakBytes: number;
  readonly slowestMs: number;
}

const DURABILITIES = isLong ? ['fsync', 'buffered', 'memory'] : ['fsync'];
test.each(DURABILITIES)(
  'durability %s: a flooding writer gets OVERLOADED, memory stays bounded and reads are served',
  async (durability) => {
    const folder = mkdtempSync(join(tmpdir(), 'rumeur-flood-'));
    try {
      const { stdout } = await promisify(execFile)(process.execPath, [
        '--max-old-space-size=192',
        CHILD,
        folder,
        durability,
        VALUE_BYTES,
        DURATION_MS,
      ]);
      const { written, codes, peakBytes, slowestMs } = JSON.parse(stdout) as FloodResult;
      expect(written).toBeGreaterThan(0);
      expect(Object.keys(codes)).toEqual(['OVERLOADED']);
      // Up to 30 MB of writes may wait for the replica, and 8 MiB for the disk. The rest of the limit
      // allows for garbage that has not been collected yet.
      expect(peakBytes).toBeLessThan(200e6);
      // The limit is generous to allow for busy machines.
      expect(slowestMs).toBeLessThan(3000);
    } finally {
      rmSync(folder, { recursive: true });
    }
  },
);
