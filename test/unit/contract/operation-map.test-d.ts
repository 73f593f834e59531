/**
 * The type check runs these tests: it fails if a marked line compiles. Nothing calls the functions.
 * The console has its own compiler settings, so its cases are in console/base/client.test-d.ts.
 */
import * as z from 'zod';
import type { CliSession } from '../../../cli/cli-session.ts';
import type { CallGuard } from '../../../src/client/call-guard.ts';
import type { Bucket, KeyValueStore } from '../../../src/contract/database.ts';
import type { Invoker } from '../../../src/contract/invoker.ts';
import { KEY, SET_MEMBERS } from '../../../src/contract/shared-arguments.ts';
import { pickOptions } from '../../../src/contract/shared-options.ts';
import { type Caller, defineOperation } from '../../../src/services/define-operation.ts';

declare function use(value: unknown): void;

export async function checkFacade(guard: CallGuard): Promise<void> {
  const result = await guard.call('sadd', ['key', 'member'], { bucket: 'sets' });
  use(result.added);
  // @ts-expect-error a renamed reply field
  use(result.inserted);
  // @ts-expect-error a misspelt operation
  await guard.call('sad', ['key', 'member'], { bucket: 'sets' });
  // @ts-expect-error a wrong argument
  await guard.call('sadd', ['key', 1], { bucket: 'sets' });
  // @ts-expect-error an option of another operation
  await guard.call('sadd', ['key', 'member'], { ttlMs: 1 });

  guard.stream('subscribe', ['*'], {}, (item) => use(item.topic));
  // @ts-expect-error a renamed field of a stream item
  guard.stream('subscribe', ['*'], {}, (item) => use(item.channel));
}

export async function checkInvoker(invoker: Invoker): Promise<void> {
  const { value } = await invoker.call('showBucket', ['sets'], {});
  use(value.policy);
  // @ts-expect-error a renamed reply field
  use(value.kind);
  // @ts-expect-error a misspelt operation
  await invoker.call('showBuckets', ['sets'], {});
  // @ts-expect-error a wrong argument
  await invoker.call('showBucket', [1], {});
}

export function checkHandler(): void {
  const valid = {
    name: 'sadd',
    summary: 'adds members to a set',
    args: [KEY, SET_MEMBERS],
    options: pickOptions('bucket', 'idempotencyKey', 'consistency', 'acks'),
    output: () => z.object({ value: z.object({ added: z.int() }) }),
    access: 'write',
    resource: 'content',
    handler: () => ({ value: { added: 1 } }),
  } as const;
  defineOperation(valid);
  const countPeers = ({ services }: Caller<'cluster'>) => ({
    value: { added: services.cluster.getPeers().length },
  });
  defineOperation({ ...valid, uses: ['cluster'], handler: countPeers });
  // @ts-expect-error -- the handler uses a service that the definition does not name
  defineOperation({ ...valid, uses: ['kv'], handler: countPeers });
  // @ts-expect-error -- a definition without `uses` receives no service
  defineOperation({ ...valid, handler: countPeers });
  // @ts-expect-error a renamed reply field
  defineOperation({ ...valid, handler: () => ({ value: { inserted: 1 } }) });
  // @ts-expect-error a renamed field in the documented reply
  defineOperation({ ...valid, output: () => z.object({ value: z.object({ inserted: z.int() }) }) });
  // @ts-expect-error a misspelt operation
  defineOperation({ ...valid, name: 'sad' });
  // @ts-expect-error a missing argument
  defineOperation({ ...valid, args: [KEY] });
  // @ts-expect-error a wrong argument
  defineOperation({ ...valid, args: [SET_MEMBERS, KEY] });
  // @ts-expect-error a missing option
  defineOperation({ ...valid, options: pickOptions('bucket') });
  // @ts-expect-error an option that the map lacks
  defineOperation({ ...valid, options: pickOptions('bucket', 'idempotencyKey', 'consistency', 'ttlMs') });
}

export async function checkCli(session: CliSession): Promise<void> {
  const client = await session.connect();
  const { value } = await client.call('sadd', 'key', 'member', session.eventOptions());
  use(value.added);
  // @ts-expect-error a renamed reply field
  use(value.inserted);
  // @ts-expect-error a misspelt operation
  await client.call('sad', 'key', 'member');
  // @ts-expect-error a wrong argument
  await client.call('sadd', 'key', 1);
  // @ts-expect-error a misspelt option
  await client.call('sadd', 'key', 'member', { buckets: 'sets' });
}

/** `Bucket` declares the methods of `KeyValueStore` again, with the type of its values. */
export function checkBucketMethods(ofStore: keyof KeyValueStore, ofBucket: keyof Bucket): void {
  use(ofStore satisfies keyof Bucket);
  use(ofBucket satisfies keyof KeyValueStore | 'name' | 'defaults');
}
