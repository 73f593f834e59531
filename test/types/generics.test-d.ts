import type * as z from 'zod';
import type { AfterJson, Bucket, Database, Json, KeyValue, PeerChange } from '../../src/index.ts';
import { expectType } from './samples.ts';

declare const db: Database;

export async function save<T>(value: T, patch: Partial<T>): Promise<T> {
  await db.set('key', value);
  await db.set('key', [value]);
  await db.set('key', { ...value, ...patch });
  await db.set('key', { value, savedAt: new Date() });
  await db.setMany([['key', value]]);
  await db.batch([
    { key: 'a', value },
    { key: 'b', deleted: true },
  ]);
  await db.publish('topic', value);
  await db.atomic().set('key', value).commit();
  // @ts-expect-error a bigint beside a generic value
  await db.set('key', { value, id: 1n });
  return value;
}

export const load = <T>(key: string): Promise<T | undefined> => db.get<T>(key);
export const loadJson = <T extends Json>(key: string): Promise<T | undefined> => db.get<T>(key);
export const loadList = async <T>(key: string): Promise<T[]> => (await db.get<T[]>(key)) ?? [];
export const list = <T>(): Promise<KeyValue<T>[]> => db.entries<T>().toArray();
export const watch = <T>(): AsyncIterable<PeerChange<T>> => db.watch<T>();
export const cache = <T>(compute: () => Promise<T>): Promise<T> => db.getOrSet('key', compute);
export const open = <T>(schema: z.ZodType<T>): Bucket<T> => db.bucket('name', { schema });
export const openEither = <T>(schema?: z.ZodType<T>): Bucket<T> => db.bucket('name', { schema });

const cacheExactly = <T>(compute: () => T): Promise<AfterJson<T>> => db.getOrSet('key', compute);
expectType(await cacheExactly(() => new Date())).toBe<string>();

export async function unwrap<T>(fallback: T): Promise<T> {
  const envelope = await db.get<{ data: T; savedAt: number }>('key');
  return envelope ? envelope.data : fallback;
}

export function update<T>(change: (value: T | undefined) => T): Promise<T> {
  return db.transaction(async (tx) => {
    const value = change(await tx.get<T>('key'));
    tx.set('key', value);
    return value;
  });
}

export async function relay<Events, Name extends keyof Events & string>(
  name: Name,
  convert: (event: Events[Name]) => Events[Name],
): Promise<void> {
  for await (const { message } of db.subscribe<Events[Name]>(name)) await db.publish('out', convert(message));
}

export class Repository<T extends { id: string }> {
  readonly #declared: Bucket<T> = db.bucket<T>('items');
  readonly #inferred = db.bucket<T>('items');

  async save(item: T): Promise<T> {
    await db.set(item.id, item);
    await this.#declared.set(item.id, item);
    return this.#inferred.getOrSet(item.id, () => item);
  }

  async patch(id: string, patch: Partial<T>): Promise<T | undefined> {
    const item = await this.#inferred.get(id);
    if (item) await this.#inferred.set(item.id, { ...item, ...patch });
    return item;
  }

  async follow(copy: Map<string, T>): Promise<void> {
    for await (const change of this.#declared.watch()) {
      if (!change.deleted) copy.set(change.key, change.value);
    }
    for await (const item of this.#inferred.changes()) {
      if (!item.upToDate && !item.deleted) copy.set(item.key, item.value);
    }
  }
}

export async function cacheWithDate<T>(data: T): Promise<T> {
  const envelope = await db.getOrSet('key', () => ({ data, savedAt: new Date() }));
  return envelope.data;
}

export async function loadOrCompute<T>(compute: () => T): Promise<T> {
  let value = await db.get<T>('key');
  value ??= compute();
  await db.set('key', value);
  return value;
}

export async function saveAll<T extends object>(rows: Record<string, T>, items: readonly T[]): Promise<void> {
  await db.set('key', rows);
  await db.set('key', items);
  await db.setMany(Object.entries(rows));
  await db.batch(items.map((value, i) => ({ key: String(i), value })));
}

export async function append<T>(item: T): Promise<T[]> {
  const items = (await db.get<T[]>('key')) ?? [];
  items.push(item);
  await db.set('key', items);
  return items;
}

export async function loadRecord<T>(): Promise<Record<string, T>> {
  return (await db.get<Record<string, T>>('key')) ?? {};
}
