import type { BackupOptions } from '../../contract/types/options.js';
import type { BackupDependencies } from './backup-dependencies.js';
import { BackupDownloads, MAX_DOWNLOADS } from './backup-downloads.js';

/** Produces backups of this peer. The code that takes a backup is loaded on first use. */
export class BackupStreams {
  readonly downloads = new BackupDownloads();
  readonly #dependencies: BackupDependencies;

  constructor(dependencies: BackupDependencies) {
    this.#dependencies = dependencies;
    dependencies.tables.register('backup_downloads', MAX_DOWNLOADS, () => this.downloads.size);
  }

  /** Starts a backup that a remote caller reads from `downloads`. @throws RumeurError `OVERLOADED` */
  startDownload(
    options: BackupOptions,
    disconnected: AbortSignal | undefined,
  ): { id: string; cluster: string } {
    const id = this.downloads.start(this.create(options), disconnected);
    return { id, cluster: this.#dependencies.config.cluster.name };
  }

  /**
   * Yields the bytes of a new backup. The first read catches up with the other peers and takes the snapshot.
   * The caller must finish or end the iteration, because the snapshot keeps log files on disk.
   * @throws RumeurError `CATCHING_UP`, `DISK_FAILED`, `OVERLOADED`, `SECURITY_DISABLED`, `CLOSED`
   */
  async *create(options: BackupOptions = {}): AsyncGenerator<Uint8Array, void> {
    const { createBackup } = await import('./create-backup.js');
    yield* createBackup(this.#dependencies, options);
  }
}
