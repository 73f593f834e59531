/** The calls of the run, and the checks of their results. */
import { setTimeout as sleep } from 'node:timers/promises';
import { type Database, RumeurError } from '../../../src/client/connect.js';

const SESSIONS = 4;
/** The pause between two steps of a session, in milliseconds. */
const PAUSE_MS = 20;
/** A call hangs if it takes longer than the default deadline of 10 s plus a margin for scheduling. */
const HANG_MS = 12_000;
/** The errors with which a call may fail during a fault. */
const EXPECTED_CODES = [
  'OUTCOME_UNKNOWN',
  'SESSION_BEHIND',
  'NOT_LEADER',
  'CATCHING_UP',
  'TIMEOUT',
  'PEER_UNREACHABLE',
];
const COUNTERS = [
  { key: 'gossip', bucket: 'hits', isIdempotent: false },
  { key: 'leader', bucket: 'seats', isIdempotent: false },
  { key: 'idempotent', bucket: 'seats', isIdempotent: true },
] as const;

type Outcome<T> = { readonly value: T; readonly code?: undefined } | { readonly code: string };

/**
 * Each session `s` writes a rising number to `first:s` and then to `second:s`, and copies the `first` key of
 * its neighbour to `echo:s`. It also reads the keys of the other sessions, and checks every value against the
 * lowest one that the session guarantees allow.
 */
export class Workload {
  calls = 0;
  longestCallMs = 0;
  /** The number of failed calls, by error code. */
  readonly failures = new Map<string, number>();
  readonly violations: string[] = [];
  readonly counters = COUNTERS.map((counter) => ({ ...counter, acknowledged: 0, unknown: 0 }));
  /** The writes, as `key=value`, that became visible over a newer value after an unknown outcome. */
  readonly lateWrites = new Set<string>();
  /** When a write and a read of a new session last succeeded, and the longest gap between two such times. */
  succeededAt = performance.now();
  longestGapMs = 0;
  readonly #db: Database;
  readonly #unknown = new Set<string>();
  #isRunning = true;
  #loops: Promise<void>[] = [];

  constructor(db: Database) {
    this.#db = db;
  }

  start(random: () => number): void {
    const loop = async (step: (n: number) => Promise<void>): Promise<void> => {
      for (let n = 1; this.#isRunning; n++) await step(n).then(() => sleep(PAUSE_MS));
    };
    const sessions = Array.from({ length: SESSIONS }, (_, id) => this.#createSession(id, random));
    const counters = this.counters.map((counter) => (n: number) => this.#increment(counter, n));
    this.#loops = [...sessions, ...counters, (n: number) => this.#measureGap(n)].map(loop);
  }

  async stop(): Promise<void> {
    this.#isRunning = false;
    await Promise.all(this.#loops);
  }

  async #call<T>(call: Promise<T>): Promise<Outcome<T>> {
    const startedAt = performance.now();
    let timer: NodeJS.Timeout | undefined;
    const hang = new Promise<never>(
      (_, reject) => (timer = setTimeout(() => reject(new Error('a call hung')), HANG_MS)),
    );
    try {
      return { value: await Promise.race([call, hang]) };
    } catch (error) {
      const code = error instanceof RumeurError ? error.code : 'HANG';
      this.failures.set(code, (this.failures.get(code) ?? 0) + 1);
      if (!EXPECTED_CODES.includes(code)) this.violations.push(`${code}: ${(error as Error).message}`);
      return { code };
    } finally {
      clearTimeout(timer);
      this.calls++;
      this.longestCallMs = Math.max(this.longestCallMs, performance.now() - startedAt);
    }
  }

  #createSession(id: number, random: () => number): (n: number) => Promise<void> {
    const db = this.#db.session();
    const floors = new Map<string, { value: number; guarantee: string }>();
    const raise = (key: string, value: number | undefined, guarantee: string): void => {
      if (value === undefined) return;
      const floor = floors.get(key)?.value ?? 0;
      if (value > floor) floors.set(key, { value, guarantee });
    };
    const write = async (key: string, value: number): Promise<boolean> => {
      const { code } = await this.#call(db.set(key, value));
      if (code === undefined) raise(key, value, 'read your writes');
      if (code === 'OUTCOME_UNKNOWN') this.#unknown.add(`${key}=${value}`);
      return code === undefined;
    };
    const read = async (key: string): Promise<number | undefined> => {
      const outcome = await this.#call(db.get(key));
      if (outcome.code !== undefined) return undefined;
      const value = (outcome.value ?? 0) as number;
      const floor = floors.get(key);
      if (floor && value < floor.value) {
        if (this.#unknown.has(`${key}=${value}`)) {
          this.lateWrites.add(`${key}=${value}`);
        } else {
          this.violations.push(`${floor.guarantee}: session ${id} read ${key}=${value} after ${floor.value}`);
        }
      }
      raise(key, value, 'monotonic reads');
      return value;
    };
    const findNeighbour = (session: number): number => (session + 1) % SESSIONS;
    return async (n) => {
      if (await write(`first:${id}`, n)) await write(`second:${id}`, n);
      await read(`first:${id}`);
      const seen = await read(`first:${findNeighbour(id)}`);
      const echoed = floors.get(`echo:${id}`)?.value ?? 0;
      if (seen !== undefined && seen >= echoed) {
        await write(`echo:${id}`, seen);
      }
      const other = Math.floor(random() * SESSIONS);
      raise(`first:${other}`, await read(`second:${other}`), 'monotonic writes');
      await read(`first:${other}`);
      raise(`first:${findNeighbour(other)}`, await read(`echo:${other}`), 'writes follow reads');
      await read(`first:${findNeighbour(other)}`);
    };
  }

  async #increment(counter: Workload['counters'][number], n: number): Promise<void> {
    const { key, bucket, isIdempotent } = counter;
    const idempotencyKey = isIdempotent ? `increment-${n}` : undefined;
    const { code } = await this.#call(this.#db.session().incr(key, 1, { bucket, idempotencyKey }));
    if (code === undefined) counter.acknowledged++;
    if (code === 'OUTCOME_UNKNOWN') counter.unknown++;
  }

  /** Uses a new session each time, because an older one may depend on a write that only a dead peer has. */
  async #measureGap(n: number): Promise<void> {
    const db = this.#db.session();
    const key = `churn:${n % 50}`;
    const writing = n % 7 === 0 ? db.delete(key) : db.set(key, n);
    const written = await this.#call<unknown>(writing);
    if (written.code !== undefined) return;
    const read = await this.#call(db.get(key));
    if (read.code !== undefined) return;
    this.longestGapMs = Math.max(this.longestGapMs, performance.now() - this.succeededAt);
    this.succeededAt = performance.now();
  }
}

/** Keeps a copy of the default bucket, which must be empty at the start. */
export class MirrorWatcher {
  readonly values = new Map<string, unknown>();
  restarts = 0;
  error: unknown;

  async run(db: Database): Promise<void> {
    let stream: AsyncIterable<{ key?: string; value?: unknown }> = db.session().watch();
    for (;;) {
      try {
        for await (const { key, value } of stream) {
          if (key === undefined) continue;
          if (value === undefined) this.values.delete(key);
          else this.values.set(key, value);
        }
        return;
      } catch (error) {
        if (!(error instanceof RumeurError) || error.code !== 'CURSOR_EXPIRED') {
          this.error = error;
          return;
        }
        this.restarts++;
        this.values.clear();
        stream = db.session().changes({ since: 'start' });
      }
    }
  }
}
