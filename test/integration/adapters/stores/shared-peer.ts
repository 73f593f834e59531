import { openShared } from '../../../../src/index.ts';
import { PeerFixture } from '../../../tools/peer-fixture.ts';

/** Opens one shared peer twice. It has the counter bucket `limits`. */
export async function openSharedTwice() {
  const fixture = new PeerFixture();
  const buckets = { limits: { policy: 'counter' } } as const;
  const config = { port: 0, dataDir: fixture.folder, buckets, log: { level: 'silent' } } as const;
  const first = await openShared(config);
  const second = await openShared(config);
  const close = async (): Promise<void> => {
    await first.close();
    await second.close();
    await fixture.close();
  };
  return { first, second, close };
}
