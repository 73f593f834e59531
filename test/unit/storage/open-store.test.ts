import { afterAll, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { openStore } from '../../../src/storage/open-store.js';

const directory = mkdtempSync(join(tmpdir(), 'rumeur-open-'));
afterAll(() => rmSync(directory, { recursive: true }));

test('refuses a store that predates the log, instead of starting empty', async () => {
  writeFileSync(join(directory, 'data.mdb'), '');
  await expect(openStore({ directory, newId: nanoid })).rejects.toThrow('an earlier version of Rumeur');
});
