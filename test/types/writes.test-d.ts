import type { Bucket, Database, Json, KeyChange } from '../../src/index.ts';
import type { Account, Nested, Post, Shape, Todo } from './samples.ts';

declare const db: Database;
declare const todo: Todo;
declare const values: {
  post: Post;
  shape: Shape;
  account: Account;
  unknown: unknown;
  object: object;
  json: Json;
  record: Record<string, unknown>;
  event: { type: string; payload: unknown; extra?: unknown };
  list: readonly unknown[];
  partial: Partial<Todo>;
  tuple: readonly [string, Date, number?];
  branded: string & { readonly brand: 'id' };
  tree: Nested<Date>;
  url: URL;
};

export async function acceptOrdinaryValues(todos: Todo[], changes: KeyChange[]): Promise<void> {
  await db.set('key', values);
  await db.set('key', values.unknown);
  await db.set('key', values.object);
  await db.set('key', values.json);
  await db.set('key', values.record);
  await db.set('key', values.shape);
  await db.set('key', values.tree);
  await db.set('key', JSON.parse('1'));
  await db.set('key', { sizes: [1, 2], empty: [], omitted: undefined } as const);
  await db.set('key', Buffer.from('bytes'));
  await db.set<Todo>('key', todo);
  await db.setMany(todos.map((item) => [item.id, item]));
  await db.setMany(Object.entries(values.record));
  await db.setMany(new Map<string, Post>());
  await db.setMany([
    ['a', 1],
    ['b', todo],
    ['c', new Uint8Array()],
  ]);
  await db.batch(changes);
  await db.batch(todos.map(({ id }) => ({ key: id, deleted: true })));
  await db.batch([
    { key: 'a', value: values.event },
    { key: 'b', value: 1 },
    { key: 'c', deleted: true },
  ]);
  await db.publish('topic', values.event);
  await db.atomic().set('a', values.unknown).set('b', todo).commit();
  await db.transaction((tx) => tx.set('key', values.record));
}

export async function acceptAnyValueInUntypedBucket(bucket: Bucket): Promise<void> {
  await bucket.set('key', todo);
  await db.bucket('any').set('key', values);
  await db.bucket('any').set('key', new Uint8Array());
}

export async function writeBackWhatWasRead(): Promise<void> {
  const posts = db.bucket<Post>('posts');
  await posts.set('key', values.post);
  const post = await posts.get('key');
  if (post) await posts.set('key', { ...post, editedAt: new Date() });
}

export async function rejectWhatThePeerRefuses(text: string | undefined): Promise<void> {
  // @ts-expect-error JSON cannot store undefined
  await db.set('key', text);
  // @ts-expect-error undefined in an array
  await db.set('key', [text]);
  // @ts-expect-error a missing await
  await db.set('key', db.get('other'));
  // @ts-expect-error a function
  await db.set('key', () => 1);
  // @ts-expect-error JSON cannot store a Map
  await db.set('key', new Map<string, number>());
  // @ts-expect-error a bigint beside an unknown value
  await db.set('key', { id: 1n, payload: values.unknown });
  // @ts-expect-error nested bytes
  await db.publish('topic', { file: Buffer.from('bytes') });
  // @ts-expect-error JSON cannot store a Set
  await db.setMany([['key', new Set<string>()]]);
  // @ts-expect-error JSON cannot store a bigint
  await db.batch([
    { key: 'a', value: 1n },
    { key: 'b', deleted: true },
  ]);
  // @ts-expect-error JSON cannot store a bigint
  db.atomic().set('key', [{ id: 1n }]);
  // @ts-expect-error a missing field
  await db.bucket<Todo>('todos').set('key', { text: 'tea' });
  // @ts-expect-error a number is not a date
  await db.bucket<Post>('posts').set('key', { ...values.post, createdAt: 1 });
}

export async function acceptUnionsInTypedBuckets(): Promise<void> {
  await db.bucket<Shape>('shapes').set('key', { kind: 'circle', radius: 1 });
  await db.bucket<Shape>('shapes').setMany([['key', { kind: 'line', drawnAt: new Date() }]]);
  await db.bucket<Shape>('shapes').getOrSet('key', () => Promise.resolve({ kind: 'circle', radius: 1 }));
  await db.bucket<'on' | 'off'>('flags').batch([{ key: 'a', value: 'on' }]);
  await db.bucket<Account>('accounts').set('key', values.account);
  // @ts-expect-error a misspelt field
  await db.bucket<Todo>('todos').set('key', { ...todo, dnoe: true });
}
