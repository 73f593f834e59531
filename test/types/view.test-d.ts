import type { Database, Json } from '../../src/index.ts';
import { expectType, type Todo } from './samples.ts';

declare const db: Database;

export function typeTheValuesOfViews(): void {
  expectType(db.view().get('key')).toBe<Json | undefined>();
  expectType(db.view<Date>().get('key')).toBe<string | undefined>();
  const todos = db.bucket<Todo>('todos');
  expectType(todos.view().getSnapshot().entries.at(0)?.value).toBe<Todo | undefined>();
  // @ts-expect-error The handle is bound to its bucket.
  todos.view({ bucket: 'other' });
  // @ts-expect-error A view always starts with the current entries.
  db.view({ since: 'now' });
}
