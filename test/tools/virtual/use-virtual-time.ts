import { getSeed } from '../seeds.ts';
import { ROOT } from './clock.ts';
import { World } from './world.ts';

/** Only a test that computes for ever reaches this limit. */
const REAL_TIMEOUT_MS = 300_000;

/** A test or a hook of jest-circus. */
interface Step {
  fn: (this: unknown) => unknown;
  timeout?: number | undefined;
}

interface Block {
  readonly name: string;
  readonly parent?: Block & { readonly children: Block[] };
}

type TestEvent =
  | { readonly name: 'run_start' | 'run_finish' }
  | { readonly name: 'test_start' | 'test_fn_start'; readonly test: Step & Block }
  | { readonly name: 'hook_start'; readonly hook: Step };

type EventHandler = (event: TestEvent, state: { readonly testTimeout: number }) => Promise<void>;

/** Makes the timeout of a test or hook count virtual time. */
function setVirtualTimeout({ clock }: World, step: Step, timeoutMs: number): void {
  const { fn } = step;
  step.timeout = REAL_TIMEOUT_MS;
  step.fn = async function (): Promise<unknown> {
    const { promise: expired, reject } = Promise.withResolvers<never>();
    const expire = (): void => reject(new Error(`Exceeded the timeout of ${timeoutMs} ms in virtual time`));
    const deadline = clock.schedule(timeoutMs, expire, ROOT);
    try {
      return await Promise.race([ROOT.runInAsyncScope(fn, this), expired]);
    } finally {
      deadline.run = undefined;
    }
  };
}

/** Returns the position of a test in its file. Unlike its name, it is unique. */
const locate = (block: Block): string =>
  block.parent ? `${locate(block.parent)}.${block.parent.children.indexOf(block)}` : '';

/**
 * Runs all hooks and tests of this file on a virtual clock and network. Call it once, at the top of the file.
 * See "Whole peers in virtual time" in docs/internals/simulator.md.
 */
export function useVirtualTime(): void {
  const seed = getSeed();
  // Unlike a hook, a handler of jest-circus surrounds all hooks of the file, and can reach their timeouts.
  const handlers = Reflect.get(globalThis, Symbol.for('EVENT_HANDLERS')) as EventHandler[];
  const limited = new WeakSet<Step>();
  let world: World | undefined;
  const handle: EventHandler = async (event, { testTimeout }) => {
    if (event.name === 'run_start') world = new World(seed);
    if (!world) return;
    if (event.name === 'test_start') world.randomness.reseed(`${seed}${locate(event.test)}`);
    if (event.name === 'test_fn_start' || event.name === 'hook_start') {
      const step = event.name === 'hook_start' ? event.hook : event.test;
      if (!limited.has(step)) setVirtualTimeout(world, step, step.timeout ?? testTimeout);
      limited.add(step);
    }
    if (event.name !== 'run_finish') return;
    await world[Symbol.asyncDispose]();
    world = undefined;
    // jest-circus is still iterating over the list.
    setImmediate(() => handlers.splice(handlers.indexOf(handle), 1));
  };
  handlers.push(handle);
}
