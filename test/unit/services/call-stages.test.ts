import { expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { buildOperation, type Caller } from '../../../src/services/define-operation.ts';
import { STARTING } from '../../../src/services/status/catch-up-state.ts';
import { WaitingCalls } from '../../../src/services/waiting-calls.ts';

test('a call does not overtake an earlier one that has waited for its bucket', async () => {
  const catchUp = { isPending: true };
  const waitingCalls = new WaitingCalls();
  const configuredDefaults = { apply: (_traits: unknown, options: unknown) => options };
  const services = {
    catchUp,
    waitingCalls,
    configuredDefaults,
    placement: { isPlain: () => false, awaitsShards: () => false },
  };
  const caller = { services, auth: {} } as unknown as Caller;
  const written: unknown[] = [];
  const operation = buildOperation({
    name: 'write',
    summary: 'writes a value',
    access: 'write',
    resource: 'key',
    output: () => expect.anything() as never,
    handler: () => ({ value: null }),
    route({ args: [value] }) {
      if (catchUp.isPending) throw new RumeurError('CATCHING_UP', 'unknown', { details: STARTING });
      written.push(value);
      return { value: null };
    },
  });
  const write = async (bucket: string, value: string) => operation.run(caller, [value], { bucket });
  const first = write('flags', 'first');
  catchUp.isPending = false;
  await Promise.all([first, write('flags', 'second'), write('other', 'unrelated')]);
  expect(written).toEqual(['unrelated', 'first', 'second']);
  expect(waitingCalls.isEmpty).toBe(true);
});
