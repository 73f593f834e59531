import { RumeurError } from '../../../model/base/errors.ts';
import type { Entry } from '../../../model/entry.ts';
import { withWrittenAt, buildMeta } from '../../../model/entry-metadata.ts';
import { toRecordId } from '../../../model/idempotency-record-keys.ts';
import { toUserName } from '../../../model/placement/stored-names.ts';
import type {
  StepResult,
  TransactionCommand,
  TransactionHeader,
  TransactionIdempotency,
  TransactionPart,
} from '../../../model/transactions/transaction-types.ts';
import { readClusterTime } from '../../core/clock-offset.ts';
import type { Turn } from '../../core/turn.ts';
import { createKeyReusedError } from '../../state/idempotency-record.ts';
import type { GroupContext } from '../group-context.ts';
import { checkRecordable, findRecord, withRecord } from '../proposals/leader-idempotency.ts';
import type { PendingProposal } from '../proposals/proposal-queue.ts';
import { checkAndWeigh, type PendingState } from '../proposals/pending-state.ts';
import { evaluatePart } from './evaluate-part.ts';
import { PrepareGate } from './prepare-gate.ts';
import { RecordTable } from './record-table.ts';
import {
  extendFence,
  FENCE_KEY,
  isFenced,
  parseFence,
  SEAL_KEY,
  type TransactionFence,
  type TransactionRecord,
} from './records.ts';
import { WaitingWriters } from './waiting-writers.ts';

type CommandOf<K> = Extract<TransactionCommand, { do: K }>;

type DecidedAttempt = Omit<CommandOf<'decide'>, 'do'>;

/**
 * Executes the commands of transactions at a leader. Like every command, each one is evaluated against the
 * pending state, and the caller responds once a majority has confirmed that state. The rules in comments are
 * those of docs/internals/consensus.md.
 */
export class Participant {
  readonly records: RecordTable;
  readonly writers: WaitingWriters;
  readonly #context: GroupContext;
  readonly #pending: PendingState;
  readonly #gate: PrepareGate;

  /** The store must contain all committed writes. */
  constructor(context: GroupContext, pending: PendingState, turn: Turn) {
    this.#context = context;
    this.#pending = pending;
    this.#gate = new PrepareGate(context, pending, turn);
    this.writers = new WaitingWriters(pending);
    this.records = new RecordTable(context, pending, turn);
  }

  /** Returns `undefined` if the command must wait. `RecordTable.takeResumed` later returns its proposal. */
  execute(turn: Turn, command: TransactionCommand, proposal: PendingProposal): StepResult | undefined {
    if ('idempotency' in command) {
      const recorded = this.#findOutcome(turn, command.idempotency);
      if (recorded) return recorded;
      // A prepared attempt has already locked the idempotency key, and has passed the capacity check.
      const isPrepared = command.do === 'decide' && this.records.get(command.id) !== undefined;
      if (!isPrepared) {
        const key = toRecordId(command.idempotency.key);
        const mustWait = this.records.defer(proposal, [key]);
        if (mustWait) return undefined;
        checkRecordable(this.#pending, this.#context.core.idempotency, key);
      }
    }
    switch (command.do) {
      case 'commit':
        return this.#commit(turn, command);
      case 'prepare':
        // A waiting prepare would keep its locks in other buckets, and the backup waits for those locks.
        if (this.#gate.isPaused(turn)) return { isPaused: true };
        return this.#prepare(turn, command);
      case 'pause':
        return { prepareIndex: this.#gate.pause(turn, command.id, command.durationMs) };
      case 'decide':
        return this.#decide(turn, command);
      case 'resolve':
        return { isCommitted: this.#resolve(turn, command) };
      case 'seal':
        return { decisions: this.#seal(turn, command) };
      case 'inquire':
        return { isPrepared: this.records.get(command.id)?.state === 'prepared' };
      case 'forget':
        if (this.records.get(command.id)?.state === 'committed') this.records.remove(command.id, []);
        return {};
      case 'finish': {
        const record = this.records.get(command.id);
        if (record?.state === 'prepared') {
          const entries = command.commit ? this.#createEntries(record) : [];
          this.records.remove(command.id, entries);
        }
        return {};
      }
    }
  }

  #commit(turn: Turn, part: TransactionPart): StepResult {
    const { verdict, entries } = evaluatePart(turn, this.#pending, part, () => this.#readClock(turn));
    // A transaction in one bucket is never prepared, so it has no id.
    const outcome = { ...part, id: '', verdict };
    this.#pending.appendTransaction(this.#withIdempotencyRecord(turn, entries, outcome));
    return { verdict };
  }

  #prepare(turn: Turn, command: CommandOf<'prepare'>): StepResult {
    const { header, checks, ops, idempotency, transferMs = 0 } = command;
    this.#checkAttempt(turn, header);
    const { verdict, entries, expiring } = evaluatePart(turn, this.#pending, command, () =>
      this.#readClock(turn),
    );
    if (!('rows' in verdict)) return { verdict };
    // The commit must not fail, so the writes are validated now.
    for (const entry of entries) checkAndWeigh(entry);
    const written = new Set(ops.map(({ key }) => key));
    // Rule "expiring checks": a checked value may expire before the decision. An exclusive lock keeps other
    // transactions from seeing that expiry first.
    const exclusive = new Set([...written, ...expiring]);
    if (idempotency) exclusive.add(toRecordId(idempotency.key));
    for (const key of expiring) this.#pending.locks.checkWritable(key);
    const shared = new Set<string>();
    for (const { key } of checks) {
      if (!exclusive.has(key)) shared.add(key);
      if (!written.has(key)) this.writers.admitCheck(turn, key);
    }
    const writes = entries.map(({ key, value, meta }) => ({
      key,
      value,
      expiresAt: meta?.expiresAt,
      tags: meta?.tags,
      writtenAt: meta?.writtenAt,
    }));
    const record: TransactionRecord = {
      header,
      state: 'prepared',
      exclusive: [...exclusive],
      shared: [...shared],
      writes,
    };
    this.records.add(turn, record, transferMs);
    this.#gate.onPrepared(header.buckets);
    // The writes get their versions only when they are applied.
    const rows = verdict.rows.map(({ found, sum }) => (sum === undefined ? { found } : { found, sum }));
    return { verdict: { rows } };
  }

  /** @throws RumeurError `BUCKET_UNKNOWN`, `TRANSACTION_ABORTED`, `CLOCK_DRIFT` */
  #checkAttempt(turn: Turn, header: TransactionHeader): void {
    const isSealed = this.#pending.get(turn, SEAL_KEY).length > 0;
    if (isSealed) {
      throw new RumeurError(
        'BUCKET_UNKNOWN',
        `bucket '${toUserName(this.#context.log.bucket.name)}' is being deleted`,
        {
          hint: 'nothing was written. If `bucket delete` was interrupted, run it again',
        },
      );
    }
    const isDuplicate = this.records.get(header.id) !== undefined;
    // Recovery may have reported an abort to other buckets before this prepare arrived (rule "fence").
    if (isDuplicate || isFenced(this.#readFence(turn), header)) {
      throw new RumeurError(
        'TRANSACTION_ABORTED',
        'the transaction was aborted, because it arrived too late',
        {
          hint: "this attempt wrote nothing: try again. If this persists, check this peer's clock",
        },
      );
    }
    // A start time in the future could become the watermark, which would refuse all transactions until then.
    if (header.startedAt > this.#readClock(turn) + this.#context.core.options.maxClockDriftMs) {
      throw new RumeurError('CLOCK_DRIFT', "this peer's clock is too far ahead of the leader's clock", {
        hint: 'nothing was written: correct the clock (NTP) and try again',
      });
    }
  }

  #decide(turn: Turn, command: CommandOf<'decide'>): StepResult {
    const { id, verdict } = command;
    const record = this.records.get(id);
    // A rejection writes nothing but its idempotency record.
    if (!('rows' in verdict)) {
      this.#pending.appendTransaction(this.#withIdempotencyRecord(turn, [], command));
      return { verdict };
    }
    // Rule "first decision": an abort has removed the prepare record, and other buckets may have followed it.
    if (!record) return {};
    // A repeated decision finds the record committed, and changes nothing.
    if (record.state === 'prepared') {
      const entries = this.#withIdempotencyRecord(turn, this.#createEntries(record), command);
      this.records.markCommitted(turn, id, entries);
    }
    return { verdict };
  }

  /** Returns true if the transaction has committed. Otherwise aborts it, so that it can never commit. */
  #resolve(turn: Turn, attempt: CommandOf<'resolve'>): boolean {
    const record = this.records.get(attempt.id);
    if (record?.state === 'committed') return true;
    const fence = this.#readFence(turn);
    if (record) this.records.remove(attempt.id, []);
    else if (!isFenced(fence, attempt)) this.#writeFence(turn, extendFence(fence, attempt));
    return false;
  }

  /** The first bucket of a transaction decides it. */
  #isDecider({ buckets }: TransactionHeader): boolean {
    return buckets[0] === this.#context.log.bucket.name;
  }

  /** @throws RumeurError `OVERLOADED` */
  #writeFence(turn: Turn, fence: TransactionFence): void {
    // Any member can send `resolve`. A recent or future watermark would refuse all new transactions.
    const latest = this.#readClock(turn) - this.#context.options.electionTimeoutMs;
    if (fence.watermark !== undefined && fence.watermark > latest) {
      throw new RumeurError('OVERLOADED', 'too many recent transactions were aborted', {
        hint: 'recovery tries again. If this persists, check the clocks of the peers',
      });
    }
    this.#pending.appendRecord(FENCE_KEY, fence);
  }

  /** Rule "seal before delete". Returns the ids of the decisions that prevent the seal. */
  #seal(turn: Turn, { dryRun }: CommandOf<'seal'>): string[] {
    const { options } = this.#context;
    const own = this.records.list().filter(({ header }) => this.#isDecider(header));
    const decisions = own.filter(({ state }) => state === 'committed').map(({ header }) => header.id);
    if (dryRun) return decisions;
    if (decisions.length > 0) {
      // A busy bucket would otherwise have new decisions at each attempt.
      this.#gate.pause(turn, SEAL_KEY, options.electionTimeoutMs);
      return decisions;
    }
    // Without its prepare record at the decider, a transaction cannot commit (rule "first decision").
    for (const { header } of own) this.records.remove(header.id, []);
    this.#pending.appendRecord(SEAL_KEY, {});
    return [];
  }

  /** Rule "recorded outcome". @throws RumeurError `ARGUMENT_INVALID` */
  #findOutcome(turn: Turn, { key, fingerprint }: TransactionIdempotency): StepResult | undefined {
    const record = findRecord(turn, this.#pending, toRecordId(key), fingerprint);
    if (!record) return undefined;
    // The record belongs to a plain write.
    if (!record.transaction) throw createKeyReusedError();
    return { verdict: record.transaction.verdict, replayOf: record.transaction.id };
  }

  /** Returns the entries, followed by the idempotency record if there is an idempotency key. */
  #withIdempotencyRecord(
    turn: Turn,
    entries: readonly Entry[],
    { id, verdict, idempotency }: DecidedAttempt,
  ): readonly Entry[] {
    if (!idempotency) return entries;
    const { key, fingerprint } = idempotency;
    const record = { fingerprint, outcome: [], transaction: { id, verdict } };
    return withRecord(this.#pending, entries, toRecordId(key), record, this.#readClock(turn));
  }

  #createEntries({ writes }: TransactionRecord): Entry[] {
    return writes.map(({ key, value, expiresAt, tags, writtenAt }, offset) => {
      const meta = withWrittenAt(buildMeta(expiresAt, tags), writtenAt);
      return this.#pending.createEntry(offset, key, { value, meta });
    });
  }

  #readFence(turn: Turn): TransactionFence {
    const [entry] = this.#pending.get(turn, FENCE_KEY);
    return parseFence(entry) ?? { attempts: [] };
  }

  #readClock(turn: Turn): number {
    return readClusterTime(this.#context.core, turn);
  }
}
