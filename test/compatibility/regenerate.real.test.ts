import { expect, test } from '@jest/globals';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CURRENT_FORMATS, explainFailure, GOLDEN, readJson } from './golden-files.ts';
import { regenerate } from './regenerate.ts';
import type { DescribedBackup } from './sample-backup.ts';

function listBackupFields(folder: string): Set<string> {
  const path = join(folder, `backup-${CURRENT_FORMATS.backup}`, 'content.json');
  const { header } = readJson(path) as DescribedBackup;
  return new Set([header, ...header.buckets].map((part) => Object.keys(part).join()));
}

test('regeneration writes an unreleased format, and never a released one', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-golden-'));
  try {
    const { protocol, log, backup } = CURRENT_FORMATS;
    writeFileSync(
      join(folder, 'released.json'),
      JSON.stringify({ '0.0.1': { protocol, log, backup: backup - 1 } }),
    );
    const kept = [`protocol-${protocol}`, `log-${log}`, `backup-${backup - 1}`];
    for (const name of kept) mkdirSync(join(folder, name));
    const report = await regenerate(folder);
    expect(report.filter((line) => line.includes('not overwritten'))).toHaveLength(2);
    for (const name of kept) expect(readdirSync(join(folder, name))).toEqual([]);
    // Ids and times differ in every backup, so compare only the fields of a new backup with the golden ones.
    await explainFailure('backup', () => expect(listBackupFields(folder)).toEqual(listBackupFields(GOLDEN)));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
