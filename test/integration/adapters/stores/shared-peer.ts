import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openShared } from '../../../../src/index.js';

/** Opens one shared peer twice. It has the counter bucket `limits`. */
export async function openSharedTwice() {
  const dataDir = await mkdtemp(join(tmpdir(), 'rumeur-stores-'));
  const buckets = { limits: { policy: 'counter' } } as const;
  const config = { port: 0, dataDir, buckets, log: { level: 'silent' } } as const;
  const first = await openShared(config);
  const second = await openShared(config);
  const close = async (): Promise<void> => {
    await first.close();
    await second.close();
    await rm(dataDir, { recursive: true });
  };
  return { first, second, close };
}
