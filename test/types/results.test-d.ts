import * as z from 'zod';
import type { AfterJson, Bucket, Database, FeedItem, Json, PeerChange } from '../../src/index.ts';
import { type Account, expectType, type Nested, type Post, type Shape, type Todo } from './samples.ts';

declare const db: Database;

interface StoredPost {
  title: string;
  createdAt: string;
  editedAt?: string;
  replies: StoredPost[];
}

export async function keepWhatJsonKeeps(todo: Todo): Promise<Todo | undefined> {
  expectType(await db.get('key')).toBe<Json | undefined>();
  expectType(await db.get<unknown>('key')).toBe<unknown>();
  expectType(await db.get<Todo>('key')).toBe<Todo | undefined>();
  expectType(await db.get<Buffer>('key')).toBe<Buffer | undefined>();
  expectType(await db.get<Record<string, unknown>>('key')).toBe<Record<string, unknown> | undefined>();
  expectType(await db.getOrSet('key', () => Promise.resolve(todo))).toBe<Todo>();
  expectType(await db.getOrSet('key', ({ signal }) => (signal.aborted ? undefined : todo))).toBe<
    Todo | undefined
  >();
  const inferred: Bucket<Todo> = db.bucket('todos');
  expectType(await inferred.getOrSet('key', () => todo)).toBe<Todo>();
  return db.get('key');
}

export async function convertWhatJsonConverts(
  account: Account,
  pair: [Date, 1],
  tree: Nested<Date>,
): Promise<void> {
  expectType(await db.getOrSet('key', () => new Date())).toBe<string>();
  expectType(await db.getOrSet('key', () => account)).toBe<{ balance: number }>();
  expectType(await db.getOrSet('key', () => pair)).toBe<[string, 1]>();
  expectType(await db.getOrSet('key', () => tree)).toBe<Nested<string>>();
  expectType(await db.getOrSet('key', () => ({ toJSON: () => ({ at: new Date() }) }))).toBe<{ at: string }>();
  expectType(await db.get<{ at: Date | null; data: unknown }>('key')).toBe<
    { at: string | null; data: unknown } | undefined
  >();
  expectType(await db.get<Record<string, Date>>('key')).toBe<Record<string, string> | undefined>();
  // The result of a callback is not stored.
  expectType(await db.transaction(() => new Date())).toBe<Date>();
  expectType(await db.locks.request('name', () => new Date())).toBe<Date>();
}

export async function convertInEveryRead(post: Post): Promise<Bucket<AfterJson<Post>, Post>> {
  type Found = StoredPost | undefined;
  expectType(await db.get<Post>('key')).toBe<Found>();
  expectType(await db.getMany<Post>(['key'])).toBe<Found[]>();
  expectType((await db.entry<Post>('key'))?.value).toBe<Found>();
  expectType((await db.siblings<Post>('key')).values.at(0)?.value).toBe<Found>();
  expectType((await db.explain<Post>('key')).writes.at(0)?.value).toBe<Found>();
  expectType(await db.transaction((tx) => tx.get<Post>('key'))).toBe<Found>();
  expectType(await db.transaction((tx) => tx.getMany<Post>(['key']))).toBe<Found[]>();
  expectType(await db.bucket<Post>('posts').getOrSet('key', () => post)).toBe<StoredPost>();
  for await (const { value } of db.entries<Post>()) expectType(value).toBe<StoredPost>();
  for await (const { value } of db.watch<Post>()) expectType(value).toBe<Found>();
  for await (const { value } of db.changes<Post>()) expectType(value).toBe<Found>();
  for await (const { message } of db.subscribe<Shape>('*')) {
    if (message.kind === 'line') expectType(message.drawnAt).toBe<string>();
  }
  return db.bucket<Post>('posts');
}

export async function returnTheOutputOfASchema(): Promise<void> {
  const schema = z.object({ at: z.coerce.date(), seats: z.number().default(1) });
  type Booking = z.infer<typeof schema>;
  const bookings = db.bucket('bookings', { schema });
  expectType(await bookings.getOrSet('key', () => ({ at: new Date() }))).toBe<Booking>();
  expectType(await db.bucket<Booking>('bookings', { schema }).get('key')).toBe<Booking | undefined>();
}

export async function narrowChanges(
  todos: Bucket<Todo>,
  log: (change: PeerChange<unknown>) => void,
): Promise<void> {
  for await (const change of todos.watch()) {
    log(change);
    if (!change.deleted) expectType(change.value).toBe<Todo>();
  }
  for await (const { deleted, value } of db.watch<number[]>()) {
    if (!deleted) expectType(value).toBe<number[]>();
  }
  for await (const item of todos.changes()) {
    expectType(item).toBe<FeedItem<Todo>>();
    if (item.upToDate) expectType(item.cursor).toBe<string>();
    else if (!item.deleted) expectType(item.value).toBe<Todo>();
  }
}

export async function keepChangesOfSets(): Promise<void> {
  for await (const change of db.watch()) {
    if (change.member !== undefined) expectType(change.added).toBe<boolean>();
    else if (!change.deleted) expectType(change.value).toBe<Json>();
  }
  for await (const change of db.bucket<('red' | 'blue')[]>('colours').watch()) {
    expectType(change.member).toBe<string | undefined>();
  }
}

type Untyped = ReturnType<typeof JSON.parse>;

export async function keepAny(row: {
  data: Untyped;
  fields: Record<string, Untyped>;
  at: Date;
}): Promise<void> {
  await db.set('key', row);
  expectType(await db.get<Untyped>('key')).toBe<Untyped>();
  const stored = await db.getOrSet('key', () => row);
  expectType(stored.data).toBe<Untyped>();
  expectType(stored.fields['name']).toBe<Untyped>();
  expectType(stored.at).toBe<string>();
}
