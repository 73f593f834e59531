import { expect, test } from '@jest/globals';
import { type Caller, findOperation } from '../../../../src/services/dispatcher.ts';
import { ConditionalCalls } from '../../../../src/services/decider/conditional-calls.ts';
import { WaitingCalls } from '../../../../src/services/waiting-calls.ts';

/** Runs an invalidation as `callerId`, and returns the caller whose quota is charged for it. */
async function findChargedCaller(callerId: string | undefined): Promise<unknown> {
  let charged: unknown;
  const service = {
    invalidate: (_bucket: string, _filter: object, caller?: string) => {
      charged = caller;
      return Promise.resolve(0);
    },
  };
  const auth = { identity: { name: null }, callerId };
  const services = {
    kv: service,
    engine: { state: {} },
    visibleWrites: { run: <C>(call: C, next: (call: C) => unknown) => next(call) },
    lagGuard: { mayDelay: () => false },
    decider: { calls: new ConditionalCalls() },
    waitingCalls: new WaitingCalls(),
  };
  const context = { services, auth } as unknown as Caller;
  await findOperation('invalidate').execute(context, [], {
    tag: 'user:7',
  });
  return charged;
}

test('anonymous clients of a secure peer have their own quota of invalidation rules', async () => {
  expect(await findChargedCaller('anonymous')).toBe('anonymous');
  expect(await findChargedCaller(undefined)).toBeUndefined();
});
