import { randomBytes } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitAtMost } from '../../../plumbing/async/abort.ts';
import { type BackupHeader, listOmitted } from '../../../backup/format/header.ts';
import { readHeader } from '../../../backup/format/read-backup.ts';
import { BackupSeries } from '../../../backup/targets/backup-series.ts';
import { openTarget } from '../../../backup/targets/locations.ts';
import type { Config } from '../../../config/config.ts';
import type { BackupStatus } from '../../../contract/schemas/shared-reply-fields.ts';
import { RumeurError, toRumeurError } from '../../../model/base/errors.ts';
import { WRITERS_BUCKET } from '../../../model/base/ids.ts';
import { listStoredNames } from '../../../model/placement/stored-names.ts';
import type { PutOp } from '../../../model/write-op.ts';
import type { LogEvent } from '../../../replica/core/inputs-and-effects.ts';
import type { Engine } from '../../../runtime/engine.ts';
import type { StatusService } from '../../status/status-service.ts';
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
} from './schedule-state.ts';

/** How often the peer checks the schedule, and how long it waits for a competing lease to arrive. */
const TICK_MS = 1000;
/** A lease is renewed this often within its duration, so that one late renewal does not end it. */
const RENEWALS_PER_LEASE = 3;
const MIN_LEASE_MS = RENEWALS_PER_LEASE * TICK_MS;
/** The renewal time of a released lease. */
const RELEASED = 0;
const SERIES_ID_BYTES = 4;
/** A backup that transfers no bytes for this long has failed, for example on a hung network file system. */
const MAX_STALL_MS = 600_000;
/** How long `close` waits for an interrupted backup to remove its partial file. */
const MAX_CLOSE_MS = 2000;

interface SchedulerDependencies {
  readonly engine: Engine;
  readonly config: Config;
  readonly schedule: NonNullable<Config['backup']>;
  readonly status: Pick<StatusService, 'readiness' | 'status'>;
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
    await waitAtMost(this.#loop, MAX_CLOSE_MS);
  }

  get #self(): Candidate {
    const { engine, config, schedule } = this.#dependencies;
    return {
      peer: engine.peerId,
      isTemporary: config.temporary,
      canStore: engine.inspector.canStore,
      startedAt: this.#startedAt,
      everyMs: schedule.everyMs,
      leaseMs: Math.max(config.gossip.pingTimeoutMs, MIN_LEASE_MS),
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
    // A peer that has not caught up, or was evicted, may lack both data and the record of the last backup.
    const isReady = status.readiness().notReady === undefined;
    if (!isReady || !isDue(records, this.#self, engine.now())) {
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
    const newSeries = randomBytes(SERIES_ID_BYTES).toString('hex');
    this.#dueSince = undefined;
    if (readSeries(engine.state.view) === undefined) await this.#write([toSeriesOp(newSeries, engine.now())]);
    await renew();
    await sleep(TICK_MS, undefined, { signal: this.#closing.signal, ref: false });
    // The lease of another peer may have replaced this one during the wait.
    if (engine.inspector.isEvicted || !isDue(this.#read(), this.#self, engine.now())) return;
    // A lease that cannot be renewed or released expires. At worst, that causes one additional backup.
    const renewInBackground = (): void => void renew().catch(() => undefined);
    const timer = setInterval(renewInBackground, leaseMs / RENEWALS_PER_LEASE).unref();
    try {
      await this.#runGuarded((guard, signal) => {
        const seriesId = readSeries(engine.state.view) ?? newSeries;
        return this.#backUp(seriesId, guard, signal);
      });
    } finally {
      clearInterval(timer);
      await renew(RELEASED).catch(() => undefined);
    }
  }

  async #backUp(seriesId: string, guard: StreamGuard, signal: AbortSignal): Promise<void> {
    const { engine, config, schedule, createBackup, onLog } = this.#dependencies;
    const at = Math.floor(engine.now());
    const target = await openTarget(schedule.to, signal);
    const series = new BackupSeries(target, config.cluster.name, seriesId);
    const isEmpty = this.#isClusterEmpty();
    const wasEmpty = this.#read().success?.isEmpty;
    if (isEmpty && !wasEmpty) await series.requireNoBackups();
    // Partial files go first, because they may fill the disk. A failure here must not prevent the backup.
    await series.removePartial(at, schedule.everyMs).catch((error: unknown) => {
      const message = `cannot remove partial backups: ${toRumeurError(error).message}`;
      onLog({ level: 'warn', event: 'backup-cleanup-failed', message });
    });
    if (await this.#isEarlyRetry(series, at)) requireComplete(await readHeader(guard(createBackup())));
    const added = await series.add(at, createBackup(), guard);
    const isComplete = listOmitted(added.header).length === 0;
    if (isComplete) await this.#reportSuccess({ at, isEmpty }, target.locate(added.name), added.header);
    await series.deleteOldest(added, schedule.keep, engine.now());
    requireComplete(added.header);
  }

  /** A retry stores no second incomplete backup in one interval, because that would displace an older one. */
  async #isEarlyRetry(series: BackupSeries, now: number): Promise<boolean> {
    if (!findOpenFailure(this.#read())) return false;
    // If the storage cannot be listed, the write reports a more useful error.
    return series.hasBackupAfter(now - this.#dependencies.schedule.everyMs, now).catch(() => false);
  }

  async #reportSuccess(
    success: { at: number; isEmpty: boolean },
    location: string,
    header: BackupHeader,
  ): Promise<void> {
    const { engine, onLog } = this.#dependencies;
    await this.#write(toOps({ success: { peer: engine.peerId, ...success } }));
    const gaps = [...header.unreachable, ...header.unconfirmed].join(', ');
    const level = gaps === '' ? 'info' : 'warn';
    let message = `stored and verified ${location}`;
    if (gaps !== '') message += `; it may lack the latest writes of ${gaps}`;
    onLog({ level, event: 'backup-succeeded', message, fields: { location } });
  }

  #isClusterEmpty(): boolean {
    const { engine, status } = this.#dependencies;
    const { placement } = engine;
    const storedNames = placement.catalog.list().flatMap(listStoredNames);
    // This peer does not know the key counts of the buckets that it does not serve.
    if (storedNames.some((name) => placement.getCopyState(name) !== 'serving')) return false;
    const { buckets } = status.status();
    return Object.values(buckets).every(({ keys }) => keys === 0);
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
      async function* guard(bytes: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
        for await (const chunk of bytes) {
          signal.throwIfAborted();
          timer.refresh();
          yield chunk;
        }
      }
      work(guard, signal)
        .finally(() => {
          clearTimeout(timer);
          this.#stall = undefined;
        })
        .then(resolve, reject);
    });
  }

  async #reportFailure({ code, message: reason, hint }: RumeurError): Promise<void> {
    const { engine, config, onLog } = this.#dependencies;
    let text = `${code} at ${config.name}: ${reason}`;
    if (hint !== undefined) text += `; ${hint}`;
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
    const storedFailureAt = this.#stored.failure?.at ?? 0;
    if (failure && failure.at > storedFailureAt) return { ...this.#stored, failure };
    return this.#stored;
  }

  #write(ops: readonly PutOp[]): Promise<void> {
    return this.#dependencies.engine.write(WRITERS_BUCKET, ops, () => undefined);
  }
}

type StreamGuard = (bytes: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;

/** @throws RumeurError `BUCKET_UNAVAILABLE` */
function requireComplete(header: BackupHeader): void {
  const omitted = listOmitted(header);
  if (omitted.length === 0) return;
  throw new RumeurError('BUCKET_UNAVAILABLE', `the backup lacks these buckets: ${omitted.join(', ')}`, {
    hint: "start their holders, or declare them in this peer's config",
  });
}
