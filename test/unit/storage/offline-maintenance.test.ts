import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { verifyStore } from '../../../src/storage/offline-maintenance.js';
import { openStore } from '../../../src/storage/open-store.js';

let directory: string;
beforeEach(() => void (directory = mkdtempSync(join(tmpdir(), 'rumeur-offline-'))));
afterEach(() => rmSync(directory, { recursive: true }));

test.each(['1.log', '2.log'])('verifyStore reports the missing segment %s', async (name) => {
  for (let run = 0; run < 2; run++) {
    await (await (await openStore({ directory, newId: nanoid })).begin()).close();
  }
  expect((await verifyStore(directory, () => undefined)).problems).toEqual([]);
  rmSync(join(directory, name));
  expect((await verifyStore(directory, () => undefined)).problems).toEqual([{ file: name, at: 0 }]);
});
