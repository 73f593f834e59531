import { randomUUID } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from '@jest/globals';
import type { BackupOptions, Peer } from '../../../src/index.ts';
import type { RestoreReport } from '../../../src/contract/types/restore.ts';
import { takeBackup } from '../../tools/backup.ts';
import { cli, type CliResult } from '../../tools/test-peer.ts';

/** The output of `restore --json`. */
export interface Summary extends Record<'created' | 'replaced' | 'deleted' | 'unchanged', number> {
  readonly skipped: Record<string, number>;
  readonly buckets: Record<string, RestoreReport>;
}

export const PATIENT = ['--timeout', '30000'];

/** Writes a backup of `peer` to a new file in `folder`, and returns its path. */
export async function saveBackup(peer: Peer, folder: string, options?: BackupOptions): Promise<string> {
  const path = join(folder, `${randomUUID()}.backup`);
  writeFileSync(path, await takeBackup(peer, options));
  return path;
}

export const runRestore = ({ url }: { url: string }, ...args: string[]): Promise<CliResult> =>
  cli(['--url', url, 'restore', ...PATIENT, ...args]);

/** Runs a restore that must succeed. */
export async function restore(peer: { url: string }, ...args: string[]): Promise<Summary> {
  const result = await runRestore(peer, ...args, '--json');
  expect(result).toMatchObject({ code: 0 });
  return JSON.parse(result.stdout) as Summary;
}

/** Returns the version vector of each bucket, which changes with every write. */
export const readVectors = async (peer: Pick<Peer, 'status'>): Promise<unknown> => {
  const status = await peer.status();
  return Object.values(status.buckets).map(({ vector }) => vector);
};

export const createKeys = (prefix: string, count: number): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);
