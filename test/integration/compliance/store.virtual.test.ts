import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { newId } from '../../../src/runtime/new-id.ts';
import { openMemory, openStore } from '../../../src/storage/open-store.ts';
import type { Store } from '../../../src/storage/store-types.ts';
import { storeCompliance } from './store.suite.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

storeCompliance('on disk', { isPersistent: true }, async () => {
  const directory = await mkdtemp(join(tmpdir(), 'rumeur-store-'));
  const open = async (): Promise<Store> => (await openStore({ directory, newId })).begin();
  return {
    open,
    reopen: async (store) => {
      await store.close();
      return open();
    },
    dispose: async (store) => {
      await store.close();
      await rm(directory, { recursive: true });
    },
  };
});

storeCompliance('in memory', { isPersistent: false }, () =>
  Promise.resolve({
    open: async () => (await openMemory(newId)).begin(),
    reopen: (store) => Promise.resolve(store),
    dispose: (store) => store.close(),
  }),
);
