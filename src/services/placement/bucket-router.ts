import type { MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import type { Options } from '../../contract/shared-options.ts';
import { toRumeurError } from '../../model/base/errors.ts';
import type { BucketName, LinkId } from '../../model/base/ids.ts';
import type { Delivery } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';
import type { Caller, Channel, Operation, RoutedCall, Router } from '../define-operation.ts';
import { toForwardedSession } from '../sessions/session-request.ts';
import type { Forwarder } from './forwarding/forwarder.ts';
import { createUnsafeReplayError, type RoutingOptions } from './replay-condition.ts';
import { measureArguments } from '../../contract/measure-arguments.ts';
import { getRemainingMs, getWaitMs, withDeadline } from '../call-waits.ts';

/** Runs each call on this peer's copy if it is serving, and otherwise at a holder. */
export class BucketRouter implements Router, EngineListener {
  readonly #engine: Engine;
  readonly #getBaseCaller: () => Caller<'ephemeral' | 'recentWrites'>;
  #forwarder: Forwarder | undefined;
  #loading: Promise<Forwarder> | undefined;
  /** The number of actions that wait for the forwarder to load. */
  #delayed = 0;
  #calls = 0;
  #isStopping = false;

  /** @param getBaseCaller returns a caller without limits, from which the forwarded callers derive */
  constructor(engine: Engine, getBaseCaller: () => Caller<'ephemeral' | 'recentWrites'>) {
    this.#engine = engine;
    this.#getBaseCaller = getBaseCaller;
    engine.addListener(this);
  }

  run<R extends Reply>(
    operation: Operation<R>,
    caller: Caller,
    args: readonly unknown[],
    options: Options,
  ): MaybePromise<R> {
    const stored = options.bucket as BucketName;
    const isServed = this.#engine.placement.getCopyState(stored) === 'serving';
    const timedOptions = isServed ? options : withDeadline(caller, options);
    return this.submit(caller, stored, this.#createCall(operation, caller, args, timedOptions));
  }

  /** @param options `bucket` must be a stored name */
  #createCall<R extends Reply>(
    operation: Operation<R>,
    caller: Caller,
    rawArgs: readonly unknown[],
    options: RoutingOptions,
  ): RoutedCall<R> {
    let formatted: unknown[] | undefined;
    /** Validates the arguments, and converts their values to stored text. */
    const format = (): unknown[] => {
      formatted ??= operation.args.map((argument, i) => {
        const parsed = argument.parse(rawArgs[i], caller, options);
        return argument.format ? argument.format(parsed) : parsed;
      });
      return formatted;
    };
    // A library client does not repeat these calls at another peer.
    const isFinal = operation.traits?.isLong === true || operation.traits?.subject === 'admin';
    return {
      isWrite: operation.access !== 'read',
      timeoutMs: isFinal ? getRemainingMs(options) : getWaitMs(caller, options),
      measure: () => measureArguments(format()) + (toForwardedSession(caller, options)?.length ?? 0),
      runLocal: () => operation.execute(caller, rawArgs, options),
      runRemote: (channel) => {
        if (options.staysLocal) return Promise.reject(createUnsafeReplayError());
        const send = (): Promise<R> => {
          const reply = channel.call<R>(caller, operation.name, format(), options);
          if (operation.access !== 'read') this.#recordWrite(options.bucket as BucketName, reply);
          return reply;
        };
        const isEphemeral = 'ephemeral' in options && options.ephemeral === true;
        const owner = isEphemeral ? caller.getOwner?.() : undefined;
        if (!owner) return send();
        const { ephemeral } = this.#getBaseCaller().services;
        const [key] = format();
        return ephemeral.writeRemote(owner, options.bucket as BucketName, String(key), send);
      },
    };
  }

  /** A write that has failed may be applied in part. */
  #recordWrite(stored: BucketName, reply: Promise<Reply>): void {
    const record = (): void => this.#getBaseCaller().services.recentWrites.recordForwarded(stored);
    reply.then(record, record);
  }

  submit<R extends Reply>(caller: Caller, stored: BucketName, call: RoutedCall<R>): MaybePromise<R> {
    const order = this.#calls++;
    const enqueue = (): MaybePromise<R> =>
      this.#withForwarder((forwarder) => forwarder.submit(caller, stored, call, order));
    // A call must not overtake earlier ones, which wait for the forwarder to load or are in its queue.
    if (this.#delayed > 0) return enqueue();
    if (this.#forwarder?.hasCalls(stored)) return enqueue();
    if (this.#engine.placement.getCopyState(stored) !== 'serving') return enqueue();
    const reply = call.runLocal();
    if (!(reply instanceof Promise)) return reply;
    // The copy may stop serving while the call waits.
    return reply.catch((thrown: unknown) => {
      if (toRumeurError(thrown).code !== 'BUCKET_UNAVAILABLE') throw thrown;
      return enqueue();
    });
  }

  openChannel(link: LinkId): MaybePromise<Channel> {
    return this.#withForwarder((forwarder) => forwarder.openOwnChannel(link));
  }

  /** Runs the actions in order, also while the forwarder is loading. */
  #withForwarder<T>(action: (forwarder: Forwarder) => MaybePromise<T>): MaybePromise<T> {
    if (this.#forwarder && this.#delayed === 0) return action(this.#forwarder);
    this.#delayed++;
    this.#loading ??= this.#loadForwarder();
    return this.#loading.then((forwarder) => {
      this.#delayed--;
      return action(forwarder);
    });
  }

  async #loadForwarder(): Promise<Forwarder> {
    const { Forwarder } = await import('./forwarding/forwarder.ts');
    this.#forwarder = new Forwarder(this.#engine, this.#getBaseCaller());
    if (this.#isStopping) await this.#forwarder.channels.drain();
    return this.#forwarder;
  }

  onDelivery(delivery: Delivery): void {
    if ('drainedLink' in delivery) this.#forwarder?.channels.onDrain(delivery.drainedLink);
    if ('payload' in delivery) void this.#withForwarder(({ channels }) => channels.receive(delivery));
  }

  onFailure(): void {
    if (this.#loading) void this.#withForwarder(({ channels }) => channels.closeAll());
  }

  onClose(): void {
    this.onFailure();
  }

  /** Refuses further forwarded calls, and waits briefly for the pending ones. */
  async drain(): Promise<void> {
    this.#isStopping = true;
    this.#engine.enqueue({ kind: 'relayStopping' });
    if (this.#forwarder) await this.#forwarder.channels.drain();
    else await Promise.allSettled([this.#loading]);
  }
}
