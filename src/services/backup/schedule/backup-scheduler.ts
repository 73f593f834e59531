import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { BackupSeries } from '../../../backup/targets/backup-series.js';
import { openTarget } from '../../../backup/targets/locations.js';
import type { Config } from '../../../config/config.js';
import type { BackupStatus } from '../../../contract/schemas/shared-reply-fields.js';
import { RumeurError, toRumeurError } from '../../../model/base/errors.js';
import { WRITERS_BUCKET } from '../../../model/base/ids.js';
import { listStoredNames } from '../../../model/placement/stored-names.js';
import type { PutOp } from '../../../model/write-op.js';
import type { LogEvent } from '../../../replica/core/inputs-and-effects.js';
import type { Engine } from '../../../runtime/replica-engine-interface.js';
import type { StatusService } from '../../status/status-service.js';
import {
  type Candidate,
  findOpenFailure,
  getDelayMs,
  isDue,
  MAX_MESSAGE_LENGTH,
  readRecords,
  readSeries,
  type ScheduleRecords,
  toOps,
  toSeriesOp,
} from './schedule-state.js';

/** How often the peer checks the schedule, and how long it waits for a competing lease to arrive. */
const TICK_MS = 1000;
/** A backup that transfers no bytes for this long has failed, for example on a hung network file system. */
const MAX_STALL_MS = 600_000;
/** How long `close` waits for an interrupted backup to remove its partial file. */
const MAX_CLOSE_MS = 2000;

interface SchedulerDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly schedule: NonNullable<Config['backup']>;
  readonly status: Pick<StatusService, 'health' | 'status'>;
  readonly createBackup: () => AsyncIterable<Uint8Array>;
  readonly onLog: (event: LogEvent) => void;
}

/** Takes a scheduled backup whenever one is due and this peer gets the lease. It runs until `close`. */
export class BackupScheduler {
  /** The number of failures at this peer since it started. */
  failures = 0;
  readonly #dependencies: SchedulerDependencies;
  #startedAt: number;
  readonly #closing = new AbortController();
  readonly #loop: Promise<void>;
  /** Cancels the latest backup. */
  #attempt: AbortController | undefined;
  /** The records as last read. They remain available while the store is not. */
  #stored: ScheduleRecords = {};
  /** This peer's last failure. It is kept in memory too, because a full disk cannot store it. */
  #failure: ScheduleRecords['failure'];
  /** When this peer first saw that the next backup is due, as a `performance.now()` value. */
  #dueSince: number | undefined;
  /** Set while a stalled backup has not ended. Each retry would block another thread that flushes need. */
  #stall: RumeurError | undefined;

  constructor(dependencies: SchedulerDependencies) {
    this.#dependencies = dependencies;
    this.#startedAt = dependencies.engine.now();
    this.#loop = this.#run();
  }

  get status(): BackupStatus {
    const records = this.#read();
    const failure = findOpenFailure(records);
    const now = this.#dependencies.engine.now();
    // The clock of the peer that wrote a record may be slightly ahead.
    const getAgeMs = ({ at }: { at: number }): number => Math.max(0, Math.floor(now - at));
    return {
      everyMs: this.#dependencies.schedule.everyMs,
      lastSuccessAt: records.success?.at ?? null,
      ageMs: records.success ? getAgeMs(records.success) : null,
      lastError: failure ? { at: failure.at, ageMs: getAgeMs(failure), message: failure.message } : null,
    };
  }

  /** Interrupts a running backup and releases the lease. Call it while the replica still accepts writes. */
  async close(): Promise<void> {
    this.#closing.abort();
    this.#attempt?.abort();
    await Promise.race([this.#loop, sleep(MAX_CLOSE_MS, undefined, { ref: false })]);
  }

  get #self(): Candidate {
    const { engine, config, schedule } = this.#dependencies;
    return {
      peer: engine.peerId,
      isTemporary: config.temporary,
      startedAt: this.#startedAt,
      everyMs: schedule.everyMs,
      leaseMs: Math.max(config.gossip.pingTimeoutMs, 3 * TICK_MS),
    };
  }

  async #run(): Promise<void> {
    const { signal } = this.#closing;
    for (;;) {
      try {
        await sleep(TICK_MS, undefined, { signal, ref: false });
        if (this.#shouldStart()) await this.#runWithLease();
      } catch (error) {
        if (signal.aborted) return;
        await this.#reportFailure(toRumeurError(error));
      }
    }
  }

  #shouldStart(): boolean {
    const { engine, status } = this.#dependencies;
    const records = this.#read();
    // After the clock was set back, every failure would seem to precede the start, and be retried at once.
    this.#startedAt = Math.min(this.#startedAt, engine.now());
    const { store, sync } = status.health();
    // A peer that has not caught up may lack both data and the record of the last backup.
    if ((store ?? sync) !== undefined || !isDue(records, this.#self, engine.now())) {
      this.#dueSince = undefined;
      return false;
    }
    this.#dueSince ??= performance.now();
    return performance.now() - this.#dueSince >= getDelayMs(records, this.#self);
  }

  async #runWithLease(): Promise<void> {
    const { engine } = this.#dependencies;
    const { peer, leaseMs } = this.#self;
    const renew = (at = engine.now()): Promise<void> => this.#write(toOps({ lease: { peer, at } }));
    const newSeries = randomBytes(4).toString('hex');
    this.#dueSince = undefined;
    if (readSeries(engine.state.view) === undefined) await this.#write([toSeriesOp(newSeries, engine.now())]);
    await renew();
    await sleep(TICK_MS, undefined, { signal: this.#closing.signal, ref: false });
    if (!isDue(this.#read(), this.#self, engine.now())) return;
    // A lease that cannot be renewed or released expires. At worst, that causes one additional backup.
    const timer = setInterval(() => void renew().catch(() => undefined), leaseMs / 3).unref();
    try {
      await this.#runGuarded((guard, signal) =>
        this.#backUp(readSeries(engine.state.view) ?? newSeries, guard, signal),
      );
    } finally {
      clearInterval(timer);
      await renew(0).catch(() => undefined);
    }
  }

  async #backUp(seriesId: string, guard: StreamGuard, signal: AbortSignal): Promise<void> {
    const { engine, config, schedule, status, createBackup, onLog } = this.#dependencies;
    const at = Math.floor(engine.now());
    const target = await openTarget(schedule.to, signal);
    const series = new BackupSeries(target, config.cluster.name, seriesId);
    const { placement } = engine;
    // This peer does not know the key counts of the buckets that it does not serve.
    const isEmpty =
      placement.catalog
        .list()
        .flatMap(listStoredNames)
        .every((name) => placement.getCopyState(name) === 'serving') &&
      Object.values(status.status().buckets).every(({ keys }) => keys === 0);
    if (isEmpty && this.#read().success?.isEmpty !== true) await series.requireNoBackups();
    // Partial files go first, because they may fill the disk. A failure here must not prevent the backup.
    await series.removePartial(at, schedule.everyMs).catch((error: unknown) => {
      const message = `cannot remove partial backups: ${toRumeurError(error).message}`;
      onLog({ level: 'warn', event: 'backup-cleanup-failed', message });
    });
    const { name, header } = await series.add(at, createBackup(), guard);
    await this.#write(toOps({ success: { peer: engine.peerId, at, isEmpty } }));
    const location = target.locate(name);
    const gaps = [...header.unreachable, ...header.unconfirmed].join(', ');
    const message = `stored and verified ${location}${gaps && `; it may lack the latest writes of ${gaps}`}`;
    onLog({ level: gaps ? 'warn' : 'info', event: 'backup-succeeded', message, fields: { location } });
    await series.deleteOldest(name, schedule.keep, engine.now());
  }

  /** Runs `work`. Once the peer closes or the work stalls, `signal` aborts and the guarded streams throw. */
  #runGuarded(work: (guard: StreamGuard, signal: AbortSignal) => Promise<void>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#closing.signal.throwIfAborted();
      if (this.#stall) throw this.#stall;
      const attempt = new AbortController();
      const { signal } = attempt;
      this.#attempt = attempt;
      const timer = setTimeout(() => {
        const hint = 'check the storage that backup.to names';
        this.#stall = new RumeurError('TIMEOUT', `no progress for ${MAX_STALL_MS} ms`, { hint });
        attempt.abort(this.#stall);
        reject(this.#stall);
      }, MAX_STALL_MS).unref();
      work(async function* (bytes) {
        for await (const chunk of bytes) {
          signal.throwIfAborted();
          timer.refresh();
          yield chunk;
        }
      }, signal)
        .finally(() => {
          clearTimeout(timer);
          this.#stall = undefined;
        })
        .then(resolve, reject);
    });
  }

  async #reportFailure({ code, message: reason, hint }: RumeurError): Promise<void> {
    const { engine, config, onLog } = this.#dependencies;
    const text = `${code} at ${config.name}: ${reason}${hint === undefined ? '' : `; ${hint}`}`;
    const failure = {
      peer: engine.peerId,
      at: Math.floor(engine.now()),
      message: text.slice(0, MAX_MESSAGE_LENGTH),
    };
    this.#failure = failure;
    this.failures++;
    onLog({ level: 'error', event: 'backup-failed', message: `backup failed, ${text}`, fields: { code } });
    // If the store rejects the record, this peer's log, status and metrics still show the failure.
    await this.#write(toOps({ failure })).catch(() => undefined);
  }

  #read(): ScheduleRecords {
    const { engine, config } = this.#dependencies;
    const { view, error } = engine.state;
    const latest = engine.now() + config.gossip.maxClockDriftMs;
    if (!error) this.#stored = readRecords(view, latest);
    // Like a stored record, a failure from before the clock was set back must not postpone backups.
    if (this.#failure && this.#failure.at > latest) this.#failure = undefined;
    const failure = this.#failure;
    return failure && failure.at > (this.#stored.failure?.at ?? 0)
      ? { ...this.#stored, failure }
      : this.#stored;
  }

  #write(ops: readonly PutOp[]): Promise<void> {
    return this.#dependencies.engine.write(WRITERS_BUCKET, ops, () => undefined);
  }
}

type StreamGuard = (bytes: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
