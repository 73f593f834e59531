import { readdirSync } from 'node:fs';
import { verifyBackup } from '../../../../src/backup/format/read-backup.ts';
import { listBackups, openSource } from '../../../../src/backup/targets/locations.ts';
import { eventually } from '../../../tools/eventually.ts';
import type { TestPeer } from '../../../tools/test-peer.ts';

/** Waits for a good backup that started after `time`, and returns its start. */
export const waitForSuccess = (peer: TestPeer, time = 0): Promise<number> =>
  eventually(
    `${peer.name} reports a new backup`,
    async () => {
      const status = await peer.status();
      const at = status.backup?.lastSuccessAt ?? 0;
      if (at <= time) throw new Error('no new backup');
      return at;
    },
    { withinMs: 60_000, everyMs: 100 },
  );

export const waitForFailure = (peer: TestPeer, text: string): Promise<unknown> =>
  eventually(
    `${peer.name} reports ${text}`,
    async () => {
      const { backup } = await peer.status();
      const message = backup?.lastError?.message;
      if (message === undefined) throw new Error('no failure');
      if (!message.includes(text)) throw new Error(message);
      return true;
    },
    { withinMs: 60_000, everyMs: 100 },
  );

/** Verifies every backup in a location. Returns the number of keys in each, oldest first. */
export async function verifyAll(location: string): Promise<(number | undefined)[]> {
  const counts = [];
  for (const backup of await listBackups(location)) {
    const source = await openSource(backup.location);
    const { buckets } = await verifyBackup(source.read());
    counts.push(buckets['default']?.keys);
  }
  return counts;
}

export const listPartial = (directory: string): string[] =>
  readdirSync(directory).filter((name) => name.endsWith('.tmp'));
