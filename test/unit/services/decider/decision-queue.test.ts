import { afterEach, beforeEach, expect, jest, test } from '@jest/globals';
import { RumeurError } from '../../../../src/model/base/errors.ts';
import { VersionVector } from '../../../../src/model/vector/version-vector.ts';
import type { DecisionRequest, Decisions } from '../../../../src/services/decider/decider.ts';
import { DecisionQueue } from '../../../../src/services/decider/decision-queue.ts';

const SELF = { peer: 'self', link: undefined };

beforeEach(() => void jest.useFakeTimers());
afterEach(() => void jest.useRealTimers());

/** Opens a queue whose decider has a prompt link. Each write returns where it ran, or the code of its error. */
function openQueue(decide: (request: DecisionRequest) => Promise<Decisions>): () => Promise<unknown> {
  const routes = {
    self: SELF,
    choose: () => ({ peer: 'remote', link: 1 }),
    refresh: () => undefined,
    skip: () => undefined,
    isSlow: () => false,
  };
  const role = { run: (start: () => void) => start(), track: (write: unknown) => write };
  const copy = {
    findError: () => undefined,
    listInputs: () => new VersionVector(),
    awaitStored: () => Promise.resolve(),
    recordDecided: () => undefined,
    execute: () => 'here',
  };
  const transport = { decide: (_link: unknown, request: DecisionRequest) => decide(request) };
  const parts = [routes, role, copy, transport] as unknown as ConstructorParameters<typeof DecisionQueue>;
  const queue = new DecisionQueue(...parts);
  return () => {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    queue.add({ write: { ops: [] }, bytes: 1, deadline: performance.now() + 5_000, resolve, reject });
    return promise.catch((error: unknown) => (error as RumeurError).code);
  };
}

const delay = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

async function accept({ writes }: DecisionRequest): Promise<Decisions> {
  await delay(100);
  return { outcomes: writes.map(() => 'there'), outputs: new VersionVector() };
}

test('a decider whose disk hangs fails one batch, which is not sent again', async () => {
  const decide = jest.fn(accept).mockReturnValueOnce(new Promise(() => undefined));
  const write = openQueue(decide);
  const first = write();
  await jest.advanceTimersByTimeAsync(3_000);
  const second = write();
  await jest.advanceTimersByTimeAsync(6_000);
  expect(await first).toBe('OUTCOME_UNKNOWN');
  expect(await second).toBe('there');
  expect(decide.mock.calls.map(([{ writes }]) => writes.length)).toEqual([1, 1]);
});

test.each([
  ['DISK_FAILED', 'OUTCOME_UNKNOWN'],
  ['DISK_FULL', 'OUTCOME_UNKNOWN'],
  ['PRECONDITION_FAILED', 'PRECONDITION_FAILED'],
] as const)("the decider's %s reaches the caller as %s", async (code, expected) => {
  const decisions = { outcomes: [new RumeurError(code, 'failed')], outputs: new VersionVector() };
  const outcome = openQueue(() => Promise.resolve(decisions))();
  await jest.advanceTimersByTimeAsync(100);
  expect(await outcome).toBe(expected);
});

test('a peer whose batch is always refused decides itself', async () => {
  const write = openQueue(async () => {
    await delay(100);
    throw new RumeurError('BUCKET_UNAVAILABLE', 'refused');
  });
  const outcome = write();
  await jest.advanceTimersByTimeAsync(2_000);
  expect(await outcome).toBe('here');
});

test('a pause of this process does not fail a write whose reply is waiting', async () => {
  const outcome = openQueue(accept)();
  const readClock = performance.now.bind(performance);
  const paused = jest.spyOn(performance, 'now').mockImplementation(() => readClock() + 6_000);
  await jest.advanceTimersByTimeAsync(200);
  paused.mockRestore();
  expect(await outcome).toBe('there');
});
