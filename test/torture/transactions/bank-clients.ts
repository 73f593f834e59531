import { setTimeout } from 'node:timers/promises';
import { connect, type Database, RumeurError } from '../../../src/client/connect.ts';
import type { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import { EventCounts } from '../leader/event-counts.ts';
import type { ReportLine } from '../leader/report.ts';
import {
  ACCOUNTS,
  type BankKey,
  type BankTransfer,
  BUCKETS,
  checkLedger,
  listReceipts,
  OPENING_BALANCE,
} from './ledger.ts';

const MAX_PAUSE_MS = 600;
const TIMEOUT_MS = 1500;
const SETUP_TIMEOUT_MS = 30_000;
/** How often a transfer with an idempotency key is sent. */
const MAX_ATTEMPTS = 10;
const KEYS_PER_READ = 500;
const NOT_APPLIED = [
  'KEY_LOCKED',
  'TRANSACTION_ABORTED',
  'NOT_LEADER',
  'OVERLOADED',
  'TIMEOUT',
  'CATCHING_UP',
  'SESSION_BEHIND',
  'BUCKET_UNAVAILABLE',
  'PEER_UNREACHABLE',
];
const EXPECTED = ['ok', 'OUTCOME_UNKNOWN', ...NOT_APPLIED];

/** Transfers money and reads all accounts, through every peer, and records the outcomes. */
export class BankClients {
  readonly #transfers: BankTransfer[] = [];
  readonly #totals: number[] = [];
  readonly #outcomes = new EventCounts();
  readonly #problems: string[] = [];
  readonly #connections: Database[] = [];
  readonly #random: Random;
  readonly #record: (line: object) => void;
  #values: Map<string, number | undefined> | undefined;
  #recoveredByRetry = 0;

  constructor(random: Random, record: (line: object) => void) {
    this.#random = random;
    this.#record = record;
  }

  /** Connects to each peer, and opens the accounts. */
  async open(urls: readonly string[]): Promise<void> {
    for (const url of urls) this.#connections.push(await connect(url, { timeoutMs: TIMEOUT_MS }));
    for (const { key, bucket } of ACCOUNTS) {
      await this.#retry(`${key} is opened`, (db) =>
        db.set(key, OPENING_BALANCE, { bucket, idempotencyKey: key }),
      );
    }
  }

  async work(shouldContinue: () => boolean): Promise<void> {
    const loop = async (step: () => Promise<void>): Promise<void> => {
      while (shouldContinue()) {
        await step();
        await setTimeout(this.#random.integer(0, MAX_PAUSE_MS));
      }
    };
    const steps = [() => this.#transferWithRetries(), () => this.#transferInCallback(), () => this.#audit()];
    await Promise.all([...steps, ...steps].map(loop));
  }

  /** Reads the final accounts and receipts. Call it when no transaction is pending. */
  async readAll(): Promise<void> {
    const values = new Map<string, number | undefined>();
    const all = [...ACCOUNTS, ...this.#transfers.flatMap(listReceipts)];
    for (const bucket of BUCKETS) {
      const rest = listKeys(all, bucket);
      while (rest.length > 0) {
        const keys = rest.splice(0, KEYS_PER_READ);
        const found = await this.#retry(`${bucket} is read`, (db) =>
          db.getMany<number>(keys, { bucket, consistency: 'linearizable' }),
        );
        for (const [i, key] of keys.entries()) values.set(key, found[i]);
      }
    }
    this.#values = values;
    await this.#retry('the total is read', (db) => this.#readTotal(db));
  }

  async close(): Promise<void> {
    await Promise.all(this.#connections.map((db) => db.close()));
  }

  report(): ReportLine[] {
    const transfers = this.#transfers;
    const totals = this.#totals;
    const values = this.#values;
    return [
      { text: `calls ${String(this.#outcomes)}` },
      { text: `transfers acknowledged by a retry after an unknown outcome ${this.#recoveredByRetry}` },
      ...[...new Set(this.#problems)].map((text) => ({ text, isWrong: true })),
      ...(values ? checkLedger({ transfers, totals, values }) : []),
    ];
  }

  /** Sends increments with an idempotency key, and retries them at other peers. */
  async #transferWithRetries(): Promise<void> {
    const transfer = this.#drawTransfer();
    const { id, from, to, amount } = transfer;
    for (let attempt = 0; attempt < MAX_ATTEMPTS && transfer.outcome !== 'acknowledged'; attempt++) {
      if (attempt > 0) await setTimeout(this.#random.integer(0, MAX_PAUSE_MS));
      await this.#attempt(transfer, (db) => {
        let atomic = db
          .atomic()
          .incr(from.key, -amount, { bucket: from.bucket })
          .incr(to.key, amount, { bucket: to.bucket });
        for (const { key, bucket } of listReceipts(transfer)) atomic = atomic.incr(key, 1, { bucket });
        return atomic.commit({ idempotencyKey: id, timeoutMs: TIMEOUT_MS });
      });
    }
  }

  /** Reads each key and writes the sum, so that a missed conflict loses an update. */
  async #transferInCallback(): Promise<void> {
    const transfer = this.#drawTransfer();
    const { from, to, amount } = transfer;
    const changes = [
      { ...from, by: -amount },
      { ...to, by: amount },
      ...listReceipts(transfer).map((receipt) => ({ ...receipt, by: 1 })),
    ];
    await this.#attempt(transfer, (db) =>
      db.transaction(
        (tx) =>
          Promise.all(
            changes.map(async ({ key, bucket, by }) => {
              const value = (await tx.get<number>(key, { bucket })) ?? 0;
              tx.set(key, value + by, { bucket });
            }),
          ),
        { timeoutMs: TIMEOUT_MS },
      ),
    );
  }

  async #audit(): Promise<void> {
    await this.#call('audit', (db) => this.#readTotal(db));
  }

  async #readTotal(db: Database): Promise<void> {
    const balances = await db.transaction(
      (tx) =>
        Promise.all(BUCKETS.map((bucket) => tx.getMany<number>(listKeys(ACCOUNTS, bucket), { bucket }))),
      { timeoutMs: TIMEOUT_MS },
    );
    const total = balances.flat().reduce<number>((sum, balance) => sum + (balance ?? NaN), 0);
    this.#totals.push(total);
    this.#record({ balances });
  }

  #drawTransfer(): BankTransfer {
    const from = this.#random.pick(ACCOUNTS) as BankKey;
    const to = this.#random.pick(ACCOUNTS.filter((account) => account !== from)) as BankKey;
    const id = `t${this.#transfers.length}`;
    const amount = this.#random.integer(1, 100);
    const transfer: BankTransfer = { id, from, to, amount, outcome: 'rejected' };
    this.#transfers.push(transfer);
    this.#record(transfer);
    return transfer;
  }

  async #attempt(transfer: BankTransfer, commit: (db: Database) => Promise<unknown>): Promise<void> {
    const outcome = await this.#call(transfer.id, commit);
    if (NOT_APPLIED.includes(outcome)) return;
    if (outcome !== 'ok') {
      transfer.outcome = 'unknown';
      return;
    }
    if (transfer.outcome === 'unknown') this.#recoveredByRetry++;
    transfer.outcome = 'acknowledged';
    // Real-time order: a read that starts after the acknowledgement sees the transfer, at any peer.
    const { key, bucket } = this.#random.pick(listReceipts(transfer)) as BankKey;
    await this.#call(key, async (db) => {
      const count = await db.get<number>(key, { bucket, consistency: 'linearizable' });
      if (count !== 1) this.#problems.push(`${key} was ${count} after its transfer was acknowledged`);
    });
  }

  /** Makes a call at a random peer. Returns `ok` or the error code. */
  async #call(name: string, call: (db: Database) => Promise<unknown>): Promise<string> {
    const peer = this.#random.integer(0, this.#connections.length - 1);
    const begin = performance.now();
    let outcome = 'ok';
    try {
      await call(this.#connections[peer] as Database);
    } catch (error) {
      outcome = error instanceof RumeurError ? error.code : 'an exception';
      if (!EXPECTED.includes(outcome)) this.#problems.push(`unexpected ${outcome}: ${String(error)}`);
    }
    this.#outcomes.add(outcome);
    this.#record({ call: name, peer: `v${peer}`, begin, end: performance.now(), outcome });
    return outcome;
  }

  async #retry<T>(what: string, call: (db: Database) => Promise<T>): Promise<T> {
    // The wrapper keeps `eventually` from retrying a falsy result.
    const attempt = async (): Promise<{ result: T }> => {
      const db = this.#random.pick(this.#connections) as Database;
      return { result: await call(db) };
    };
    const { result } = await eventually(what, attempt, { withinMs: SETUP_TIMEOUT_MS });
    return result;
  }
}

const listKeys = (all: readonly BankKey[], bucket: string): string[] =>
  all.filter((bankKey) => bankKey.bucket === bucket).map(({ key }) => key);
