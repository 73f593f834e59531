import type { Database, Json } from '../../src/index.ts';
import { CONFLICT, type LocalStatus, openLocal } from '../../src/local/index.ts';
import { expectType, type Todo } from './samples.ts';

declare const connect: () => Promise<Database>;
declare const todo: Todo;
/** The signature of React's hook. */
declare function useSyncExternalStore<T>(subscribe: (onChange: () => void) => () => void, read: () => T): T;

const options = { name: 'ann', bucket: 'todos', prefix: 'ann/', connect };

export async function typeTheValuesOfLocalCopies(): Promise<void> {
  expectType((await openLocal(options)).get('key')).toBe<Json | undefined>();
  expectType((await openLocal<Date>(options)).get('key')).toBe<string | undefined>();
  const todos = await openLocal<Todo>(options);
  const { entries, status, rejected } = useSyncExternalStore(todos.subscribe, todos.getSnapshot);
  expectType(entries.at(0)?.value).toBe<Todo | undefined>();
  expectType(status).toBe<LocalStatus>();
  for (const { changes } of rejected) await todos.batch(changes);
  await todos.batch([
    { key: 'a', value: todo },
    { key: 'b', deleted: true },
  ]);
  // @ts-expect-error The value is not a Todo.
  await todos.set('key', 1);
  await todos.set('key', todo, { base: todos.get('key') });
  // @ts-expect-error A local write takes no options of the client.
  await todos.set('key', todo, { ttlMs: 1 });
}

export async function checkTheOptionsOfLocalCopies(): Promise<void> {
  await openLocal({ ...options, resolve: ({ field, mine }) => (field === 'title' ? mine : CONFLICT) });
  // @ts-expect-error The copy needs a function that connects, not a client.
  await openLocal({ ...options, connect: await connect() });
}
