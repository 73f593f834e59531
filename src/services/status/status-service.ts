import { setTimeout as sleep } from 'node:timers/promises';
import type { NotReady, Status } from '../../contract/schemas/status.ts';
import type { Readiness } from '../../contract/types/health.ts';
import { createWaitError } from '../../reporting/wait-errors.ts';
import { buildStatus } from '../../reporting/snapshot/build-status.ts';
import type { StatusSnapshot } from '../../reporting/snapshot/status-snapshot.ts';
import { HealthChecker, type HealthDependencies } from './health-checker.ts';
import { PeerReporter } from './peer-reporter.ts';
import { type SnapshotSources, takeSnapshot } from './take-snapshot.ts';

const POLL_INTERVAL_MS = 20;

type StatusDependencies = HealthDependencies & Omit<SnapshotSources, 'checker' | 'startedAt' | 'pipelining'>;

/** Takes the snapshots of this peer, and decides whether it is ready. */
export class StatusService {
  readonly reporter = new PeerReporter(() => this.snapshot());
  readonly #sources: SnapshotSources;
  /** The callers of `checkReady` share it, so that their number does not increase the cost of polling. */
  #nextCheck: Promise<NotReady | undefined> | undefined;

  constructor(dependencies: StatusDependencies) {
    this.#sources = {
      ...dependencies,
      checker: new HealthChecker(dependencies),
      startedAt: performance.now(),
      pipelining: { pipelinedCalls: 0, pipelinedPackets: 0 },
    };
  }

  snapshot(): StatusSnapshot {
    return takeSnapshot(this.#sources);
  }

  /** @param bucket restricts the status to this bucket @throws RumeurError `BUCKET_UNKNOWN` */
  status(bucket?: string): Status {
    const uniqueName = bucket?.includes('@') ? this.#sources.placement.resolve(bucket).uniqueName : bucket;
    return buildStatus(this.snapshot(), uniqueName);
  }

  /** The composition root calls it if the config has `backup`. */
  addBackupSchedule(schedule: NonNullable<SnapshotSources['backupSchedule']>): void {
    this.#sources.backupSchedule = schedule;
  }

  /** Counts one packet of a library client, and the calls in it. */
  countPacket(calls: number): void {
    const { pipelining } = this.#sources;
    pipelining.pipelinedPackets++;
    pipelining.pipelinedCalls += calls;
  }

  /** It is cheap enough for the path of a request. */
  readiness(): Readiness {
    return this.#sources.checker.check();
  }

  /** Makes `/readyz` fail from now on. */
  markStopping(): void {
    this.#sources.checker.isStopping = true;
  }

  /** Waits up to `timeoutMs` until the peer is ready, and returns why it still is not. @throws `CLOSED` */
  async checkReady(timeoutMs: number): Promise<NotReady | undefined> {
    const { engine } = this.#sources;
    const deadline = performance.now() + timeoutMs;
    let { notReady } = this.readiness();
    for (;;) {
      if (engine.closedError) throw engine.closedError;
      if (!notReady || performance.now() >= deadline) return notReady;
      this.#nextCheck ??= this.#checkLater();
      notReady = await this.#nextCheck;
    }
  }

  async #checkLater(): Promise<NotReady | undefined> {
    await sleep(POLL_INTERVAL_MS);
    this.#nextCheck = undefined;
    return this.readiness().notReady;
  }

  /** Resolves when `/readyz` would succeed. @throws RumeurError `TIMEOUT`, `CLOSED` */
  async whenReady(timeoutMs: number): Promise<void> {
    const notReady = await this.checkReady(timeoutMs);
    if (notReady) throw createWaitError('ready', timeoutMs, notReady);
  }
}
