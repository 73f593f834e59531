import { RumeurError } from '../../../src/index.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { checkHistory, formatCalls, type HistoryViolation, type KeyCall } from './check-history.ts';
import {
  type CallContext,
  type KeyTarget,
  listReads,
  listWrites,
  type PlannedCall,
  type Store,
} from './key-calls.ts';

const CALLERS = 3;
const ROUNDS = { value: 4, 'first value': 1, object: 3, counter: 3, set: 3 };
const FAILED_CONDITIONS: readonly string[] = ['PRECONDITION_FAILED', 'EXISTS', 'NOT_FOUND', 'OUT_OF_BOUNDS'];
/** A call may lose against a concurrent transaction. It then writes nothing. */
const LOST_CONFLICTS: readonly string[] = ['KEY_LOCKED', 'TRANSACTION_ABORTED'];

export interface NamedStore {
  readonly name: string;
  readonly db: Store;
}

export interface HistoryOptions<S extends NamedStore> {
  readonly random: Random;
  /** Returns the interfaces that the next call may use. */
  readonly listStores: () => readonly S[];
  /** The methods of `listWrites` that it never calls. */
  readonly omittedWrites?: readonly string[];
  /** Makes a call, and reports its failure. It resolves to whether the call has succeeded. */
  readonly attempt: (store: S, method: string, send: () => Promise<void>) => Promise<boolean>;
}

/** Makes random calls on one new key through several interfaces, and records them for `checkHistory`. */
export class KeyHistory<S extends NamedStore> {
  readonly target: KeyTarget;
  readonly #options: HistoryOptions<S>;
  readonly #calls: KeyCall[] = [];
  /** A write that has failed stays here, because it may still take effect. */
  readonly #runningWrites = new Set<PlannedCall>();
  readonly #latest = { seen: { value: null, version: null } };
  /** Orders the starts and ends of the calls. */
  #time = 0;

  constructor(target: KeyTarget, options: HistoryOptions<S>) {
    this.target = target;
    this.#options = options;
  }

  /** Several callers each write, and read at once through another interface. */
  async run(): Promise<void> {
    const work = async (): Promise<void> => {
      for (let round = 0; round < ROUNDS[this.target.kind]; round++) {
        await this.write();
        await this.read();
      }
    };
    await Promise.all(Array.from({ length: CALLERS }, work));
  }

  async read(store = this.#pickStore()): Promise<void> {
    const [method, plan] = this.#pick(Object.entries(listReads(this.target)));
    await this.#record(store, method, plan(this.#buildContext()));
  }

  /** Does nothing if no write may overlap with the running ones. */
  async write(store = this.#pickStore()): Promise<void> {
    const context = this.#buildContext();
    const writes = Object.entries(listWrites(this.target)).map(([method, plan]) => ({
      method,
      call: plan(context),
    }));
    const { omittedWrites = [] } = this.#options;
    const allowed = writes.filter(
      ({ method, call }) => !omittedWrites.includes(method) && this.#mayStart(call),
    );
    if (allowed.length === 0) return;
    const { method, call } = this.#pick(allowed);
    this.#runningWrites.add(call);
    if (await this.#record(store, method, call)) this.#runningWrites.delete(call);
  }

  /** No call may be running. */
  findViolation(): { readonly kind: HistoryViolation['kind']; readonly lines: string[] } | undefined {
    const violation = checkHistory(
      this.#calls,
      this.#isInLeaderBucket ? 'linearizable' : 'acknowledged writes',
    );
    return violation && { kind: violation.kind, lines: formatCalls(violation.calls) };
  }

  get #isInLeaderBucket(): boolean {
    return this.target.partnerBucket !== undefined;
  }

  #mayStart({ group }: PlannedCall): boolean {
    if (this.#isInLeaderBucket) return true;
    return this.#runningWrites.values().every((running) => running.group === group && group !== 'alone');
  }

  async #record(store: S, method: string, { op, send }: PlannedCall): Promise<boolean> {
    const call = { op, label: `${store.name} ${method}`, start: this.#time++ };
    const sendAndRecord = async (): Promise<void> => {
      try {
        const result = await send(store.db);
        this.#calls.push({ ...call, end: this.#time++, result });
      } catch (error) {
        const code = error instanceof RumeurError ? error.code : '';
        if (LOST_CONFLICTS.includes(code)) return;
        if (!FAILED_CONDITIONS.includes(code)) throw error;
        this.#calls.push({ ...call, end: this.#time++, result: false });
      }
    };
    const hasSucceeded = await this.#options.attempt(store, method, sendAndRecord);
    if (!hasSucceeded) this.#calls.push({ ...call, end: Infinity });
    return hasSucceeded;
  }

  #buildContext(): CallContext {
    return { ...this.target, unique: `v${this.#time}`, latest: this.#latest, pick: this.#pick };
  }

  #pickStore(): S {
    return this.#pick(this.#options.listStores());
  }

  readonly #pick = <T>(items: readonly T[]): T => this.#options.random.pick(items) as T;
}
