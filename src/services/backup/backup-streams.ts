import type { BackupDependencies } from './backup-dependencies.ts';
import type { BackupDownloads } from './backup-downloads.ts';
import type { CreateOptions } from './create-backup.ts';
import { WAIT_SHARE } from '../../contract/client-handshake.ts';

/** Each download keeps log files on disk, so their number is limited. */
const MAX_DOWNLOADS = 4;

/** Produces backups of this peer. The code that takes and serves a backup is loaded on first use. */
export class BackupStreams {
  readonly #dependencies: BackupDependencies;
  #downloads: BackupDownloads | undefined;

  constructor(dependencies: BackupDependencies) {
    this.#dependencies = dependencies;
    dependencies.tables.register('backup_downloads', MAX_DOWNLOADS, () => this.#downloads?.size ?? 0);
  }

  async loadDownloads(): Promise<BackupDownloads> {
    const { BackupDownloads } = await import('./backup-downloads.ts');
    this.#downloads ??= new BackupDownloads(MAX_DOWNLOADS);
    return this.#downloads;
  }

  /** Starts a backup that a remote caller reads page by page. @throws RumeurError `OVERLOADED` */
  async startDownload(
    options: CreateOptions,
    disconnected: AbortSignal | undefined,
    leaderWaitMs?: number,
  ): Promise<{ id: string; cluster: string; startedAt: number }> {
    const downloads = await this.loadDownloads();
    const isPart = options.buckets !== undefined;
    const id = downloads.start(this.create(options, leaderWaitMs), disconnected, isPart);
    const { config, engine } = this.#dependencies;
    return { id, cluster: config.cluster.name, startedAt: Math.floor(engine.now()) };
  }

  /**
   * Yields the bytes of a new backup. The first read catches up with the other peers and takes the snapshot.
   * The caller must finish or end the iteration, because the snapshot keeps log files on disk.
   * @param leaderWaitMs how long all steps together wait for missing leaders. It is a share of the caller's
   *   timeout, which also limits a stalled catch-up
   * @throws RumeurError `CATCHING_UP`, `BUCKET_UNAVAILABLE`, `DISK_FAILED`, `LIMIT_REACHED`,
   *   `INVALID_STATE`, `CLOSED`
   */
  async *create(options: CreateOptions = {}, leaderWaitMs?: number): AsyncGenerator<Uint8Array, void> {
    const { createBackup } = await import('./create-backup.ts');
    const leaderDeadline = leaderWaitMs && performance.now() + leaderWaitMs;
    // A holder that gave up early would leave a gap in the backup.
    const isPart = options.buckets !== undefined;
    const callerTimeoutMs = leaderWaitMs && !isPart ? leaderWaitMs / WAIT_SHARE : undefined;
    yield* createBackup({ ...this.#dependencies, leaderDeadline, callerTimeoutMs }, options);
  }
}
