import { mkdir } from 'node:fs/promises';
import { finished } from 'node:stream/promises';
import { createStream, type RotatingFileStream } from 'rotating-file-stream';
import type { Config } from '../../config/config.ts';
import { PRIVATE_FILE_MODE, PRIVATE_FOLDER_MODE } from '../../model/base/file-modes.ts';

/** Lines are batched for this many milliseconds before they are written. */
const FLUSH_DELAY_MS = 20;
/** Milliseconds to wait after a write failure before writing again. */
const RETRY_MS = 1_000;
const MAX_PENDING_BYTES = 8 * 1024 * 1024;
/** The size at which a file is rotated. The soak test lowers it. */
export const AUDIT_LIMITS = { fileBytes: 16 * 1024 * 1024 };

/**
 * Appends lines to a rotating file. If the disk fails or hangs, the peer keeps running and the lines are
 * dropped. The next successful write records how many lines were lost.
 */
export class AuditFile {
  readonly #path: string;
  readonly #open: () => RotatingFileStream;
  readonly #onLoss: (reason: string) => void;
  #stream: RotatingFileStream | undefined;
  #lines: string[] = [];
  #timer: NodeJS.Timeout | undefined;
  #lost = 0;
  #failedAt = -Infinity;

  constructor(path: string, name: string, { files }: Config['audit'], onLoss: (reason: string) => void) {
    this.#onLoss = onLoss;
    this.#path = path;
    this.#open = () => {
      const stream = createStream(name, {
        path,
        size: `${AUDIT_LIMITS.fileBytes}B`,
        rotate: files,
        mode: PRIVATE_FILE_MODE,
      });
      stream.on('error', (error) => {
        this.#stream = undefined;
        this.#failedAt = performance.now();
        onLoss(error.message);
      });
      return stream;
    };
  }

  add(line: string): void {
    if (!this.#stream && !this.#timer) this.#createFolder();
    this.#lines.push(line);
    this.#timer ??= setTimeout(() => this.#flush(), FLUSH_DELAY_MS);
  }

  /** The stream would create a folder that every user can list. It reports a folder that cannot be created. */
  #createFolder(): void {
    mkdir(this.#path, { recursive: true, mode: PRIVATE_FOLDER_MODE }).catch(() => undefined);
  }

  #flush(): void {
    const lines = this.#lines;
    const lost = this.#lost;
    this.#lines = [];
    this.#timer = undefined;
    const isStuck = (this.#stream?.writableLength ?? 0) > MAX_PENDING_BYTES;
    if (isStuck) this.#onLoss('the disk is too slow');
    const hasJustFailed = performance.now() - this.#failedAt < RETRY_MS;
    if (isStuck || hasJustFailed) {
      this.#lost += lines.length;
      return;
    }
    this.#lost = 0;
    // If lines were lost, log how many. Start that record with a newline, because a write to a full disk may
    // have left a partial line.
    const gap = lost > 0 ? `\n${JSON.stringify({ time: Date.now(), lost })}\n` : '';
    this.#stream ??= this.#open();
    this.#stream.write(`${gap}${lines.join('\n')}\n`, (error) => {
      if (error) this.#lost += lost + lines.length;
    });
  }

  async close(): Promise<void> {
    clearTimeout(this.#timer);
    if (this.#lines.length > 0) this.#flush();
    if (!this.#stream) return;
    this.#stream.end();
    // The stream's error listener reports any failure.
    await finished(this.#stream).catch(() => undefined);
  }
}
