import { expect, test } from '@jest/globals';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import type { BucketName, LinkId } from '../../../../src/model/base/ids.ts';
import type { Replica } from '../../../../src/replica/replica.ts';
import { RelayLinks } from '../../../../src/runtime/inspection/relay-links.ts';
import type { Engine } from '../../../../src/runtime/engine.ts';
import type { Channel, RoutedCall } from '../../../../src/services/define-operation.ts';
import { CallQueue, type ForwardTarget } from '../../../../src/services/placement/forwarding/call-queue.ts';
import { RelayStream } from '../../../../src/services/placement/forwarding/relay-stream.ts';

const unavailable = new RumeurError('BUCKET_UNAVAILABLE', 'refused');

test('refused calls run at the next target in their order, before a later call', async () => {
  let target: ForwardTarget = { isClosed: false } as Channel;
  const queue = new CallQueue({
    find: () => target,
    onRefusal: () => undefined,
    createUnavailableError: () => unavailable,
    onIdle: () => undefined,
  });
  const applied: number[] = [];
  const refusals: (() => void)[] = [];
  const add = (order: number): Promise<unknown> => {
    const call: RoutedCall = {
      isWrite: true,
      runLocal: () => {
        applied.push(order);
        return { value: applied.length };
      },
      runRemote: () =>
        new Promise((_, reject) => {
          const refuse = () => reject(unavailable);
          refusals.push(refuse);
        }),
    };
    return queue.add(call, order);
  };
  const calls = [add(0), add(1)];
  target = 'local';
  calls.push(add(2));
  for (const refuse of refusals.reverse()) {
    await nextTurn();
    refuse();
  }
  await Promise.all(calls);
  expect(applied).toEqual([0, 1, 2]);
});

test.each([
  ['is not JSON', ['{\n']],
  ['has no known type', ['{"type":"other"}\n']],
  ['never ends', Array<string>(200).fill('x')],
  ['has too many elements', [`{"type":"close","channel":1,"more":[${'[],'.repeat(400_000)}0]}\n`]],
])('a stream rejects a packet that %s', (_, payloads) => {
  const stream = new RelayStream({} as Engine, 1 as LinkId);
  const receiveAll = () => payloads.flatMap((text) => [...stream.receive(Buffer.from(text))]);
  expect(receiveAll).toThrow();
});

test('calls avoid a new link while a second link to the same peer is opening', () => {
  const stored = 'orders@x' as BucketName;
  const url = 'http://hq:1';
  const remoteBuckets = new Map([[stored, { copy: 'serving' }]]);
  // A link that opened at `Infinity` always counts as new, and one that opened at `-Infinity` as old.
  const link = { id: 0, hello: { peer: 'hq', url }, remoteBuckets, openedAt: Infinity };
  const links = new Map<number, object>([[0, link]]);
  const address = { dialing: true };
  const core = { links, addresses: new Map([[url, address]]) };
  const relayLinks = new RelayLinks({ core, liveness: { isSuspect: () => false } } as unknown as Replica);
  expect(relayLinks.listServing(stored)).toEqual([]);
  address.dialing = false;
  expect(relayLinks.listServing(stored)).toEqual([0]);
  links.set(1, { id: 1, url });
  expect(relayLinks.listServing(stored)).toEqual([]);
  link.openedAt = -Infinity;
  expect(relayLinks.listServing(stored)).toEqual([0]);
});
