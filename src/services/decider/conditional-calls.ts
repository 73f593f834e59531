import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import { listKeys, namesKeys } from '../../contract/operations/operation-table.ts';
import { getBucket, type Options } from '../../contract/shared-options.ts';
import { getRemainingMs, withDeadline } from '../call-waits.ts';
import type { WaitingCall } from '../waiting-calls.ts';

const DECIDE_BY = Symbol('decideBy');

type MarkedOptions = Options & { readonly [DECIDE_BY]?: number };

/** If the write of a call must go to the decider, returns its deadline on the monotonic clock. */
export const findDecisionDeadline = (options: object | undefined): number | undefined =>
  (options as MarkedOptions | undefined)?.[DECIDE_BY];

/**
 * The running calls whose write goes to the decider. They keep their order in its queue. Any other call would
 * overtake them, so it waits for those of its connection and keys.
 */
export class ConditionalCalls {
  /** For each connection, by `<bucket>` and `<bucket> <key>`: resolves when the calls so far have ended. */
  readonly #ends = new Map<AbortSignal | undefined, Map<string, Promise<unknown>>>();

  get isEmpty(): boolean {
    return this.#ends.size === 0;
  }

  /** Marks a conditional call, and runs it. */
  run<C extends WaitingCall, R>(call: C, next: (call: C) => MaybePromise<R>): MaybePromise<R> {
    const timed = withDeadline(call.caller, call.options);
    const marked: MarkedOptions = { ...timed, [DECIDE_BY]: performance.now() + getRemainingMs(timed) };
    call.options = marked;
    const reply = next(call);
    if (reply instanceof Promise) this.#add(call, reply);
    return reply;
  }

  #add(call: WaitingCall, reply: Promise<unknown>): void {
    const connection = call.caller.disconnectSignal?.();
    const ends = this.#ends.getOrInsertComputed(connection, () => new Map<string, Promise<unknown>>());
    const names = [getBucket(call.options), ...listKeyNames(call)];
    for (const name of names) {
      const end: Promise<unknown> = Promise.allSettled([ends.get(name), reply]).then(() => {
        if (ends.get(name) !== end) return;
        ends.delete(name);
        if (ends.size === 0) this.#ends.delete(connection);
      });
      ends.set(name, end);
    }
  }

  /** Returns `undefined` if no earlier call delays this one. It is cheap enough for the path of a request. */
  findEarlier(call: WaitingCall): Promise<unknown> | undefined {
    if (this.isEmpty) return undefined;
    const { operation, caller, options } = call;
    const ends = this.#ends.get(caller.disconnectSignal?.());
    if (!ends || !operation.traits) return undefined;
    const names = namesKeys(operation.traits) ? listKeyNames(call) : [getBucket(options)];
    const earlier = names.flatMap((name) => ends.get(name) ?? []);
    return earlier.length > 0 ? Promise.all(earlier) : undefined;
  }
}

const listKeyNames = ({ args, options }: WaitingCall): string[] =>
  listKeys(args).map((key) => `${getBucket(options)} ${key}`);
