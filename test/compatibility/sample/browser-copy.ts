/** The IndexedDB database of `rumeur/local`, with confirmed rows, pending writes and a rejected write. */
import { deserialize, serialize } from 'node:v8';
import 'fake-indexeddb/auto';
import { deleteDB, openDB } from 'idb';
import type { LocalBucket } from '../../../src/local/index.ts';
import { eventually } from '../../tools/eventually.ts';
import type { Caller } from './feature.ts';
import { PATIENT } from './sample-cluster.ts';

export const DEVICE_RANGE = { bucket: 'locks', prefix: 'todos/' };
/** What the device shows, and what the peer holds after the upload. */
export const DEVICE_VALUES = {
  'todos/confirmed': { title: 'Tea' },
  'todos/contested': 'from the peer',
  'todos/created': { title: 'Milk' },
  'todos/edited': { title: 'Bread', done: true },
};
export const PENDING_WRITES = 3;

interface SavedDatabase {
  readonly name: string;
  readonly version: number;
  readonly tables: Record<string, [key: string | number, value: unknown][]>;
}

interface Factory {
  databases(): Promise<{ name: string; version: number }[]>;
}

Object.assign(globalThis, { addEventListener: () => undefined });

export async function openDevice({ build, cluster, peer }: Caller, isOnline: boolean): Promise<LocalBucket> {
  const { openLocal } = await build.load('local');
  const connect = () => (isOnline ? cluster.connect(build, [peer]) : Promise.reject(new Error('offline')));
  return openLocal({ name: 'device', ...DEVICE_RANGE, connect });
}

export async function waitForUpload(device: LocalBucket): Promise<void> {
  const isDone = (): boolean => device.getSnapshot().status === 'live' && device.getSnapshot().pending === 0;
  await eventually('the device has uploaded its writes', isDone, PATIENT);
}

async function useDevice(caller: Caller, isOnline: boolean, use: (device: LocalBucket) => Promise<unknown>) {
  const device = await openDevice(caller, isOnline);
  await use(device).finally(() => device.close());
}

export async function writeBrowserCopy(caller: Caller): Promise<void> {
  const todos = caller.db.bucket(DEVICE_RANGE.bucket);
  await todos.set('todos/confirmed', { title: 'Tea' });
  await todos.set('todos/edited', { title: 'Bread', done: false });
  await todos.set('todos/deleted', 1);
  await useDevice(caller, true, waitForUpload);
  await useDevice(caller, false, (device) => device.set('todos/contested', 'from the device'));
  await todos.set('todos/contested', 'from the peer');
  await useDevice(caller, true, waitForUpload);
  await useDevice(caller, false, async (device) => {
    await device.set('todos/created', { title: 'Milk' });
    await device.set('todos/edited', { title: 'Bread', done: true });
    await device.delete('todos/deleted');
  });
}

/** Returns the database in the serialisation of V8, in which Chromium stores it too. */
export async function saveBrowserCopy(): Promise<Uint8Array> {
  const { indexedDB } = globalThis as unknown as { indexedDB: Factory };
  const [found] = await indexedDB.databases();
  if (!found) throw new Error('the device has stored nothing');
  const connection = await openDB(found.name);
  const saved: SavedDatabase = { ...found, tables: {} };
  for (const table of connection.objectStoreNames as Iterable<string>) {
    const keys = (await connection.getAllKeys(table)) as (string | number)[];
    const values: unknown[] = await connection.getAll(table);
    saved.tables[table] = keys.map((key, i) => [key, values[i]]);
  }
  (connection as unknown as { close(): void }).close();
  return serialize(saved);
}

export async function loadBrowserCopy(bytes: Uint8Array): Promise<void> {
  const { name, version, tables } = deserialize(bytes) as SavedDatabase;
  await deleteDB(name);
  const connection = await openDB(name, version, {
    upgrade(created) {
      for (const table of Object.keys(tables)) created.createObjectStore(table);
    },
  });
  for (const [table, records] of Object.entries(tables)) {
    for (const [key, value] of records) await connection.put(table, value, key);
  }
  (connection as unknown as { close(): void }).close();
}
