/** The type check runs this test: it fails if a marked line compiles. Nothing calls the function. */
import type { ConsoleClient } from './client.ts';

declare function use(value: unknown): void;

export async function checkConsole(client: ConsoleClient): Promise<void> {
  const result = await client.call('sadd', ['key', 'member']);
  use(result.added);
  // @ts-expect-error a renamed reply field
  use(result.inserted);
  // @ts-expect-error a misspelt operation
  await client.call('sad', ['key', 'member']);
  // @ts-expect-error a wrong argument
  await client.call('sadd', ['key', 1]);
}
