import type { LocalBucket } from '../../../src/local/index.ts';
import { eventually } from '../../tools/eventually.ts';

export async function synced(local: LocalBucket): Promise<LocalBucket> {
  await eventually('the queue is empty', () => {
    const { status, pending } = local.getSnapshot();
    return status === 'live' && pending === 0;
  });
  return local;
}

export const waitForError = (local: LocalBucket, code: string): Promise<unknown> =>
  eventually(`the status reports ${code}`, () => local.getSnapshot().error?.code === code);
