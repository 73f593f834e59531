import { Buffer } from 'node:buffer';
import { nanoid } from 'nanoid';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { RumeurError } from '../../model/base/errors.ts';

/** Each download keeps log files on disk, so its idle time is limited. */
const MAX_IDLE_MS = 600_000;
/** A part of another peer's backup is idle while that peer reads the parts before it. */
const MAX_PART_IDLE_MS = 24 * 3_600_000;
/** A read returns once it has this many bytes, or after `MAX_READ_MS`. */
const PAGE_BYTES = 128 * 2 ** 10;
/** The reply must arrive within a short `--timeout`. */
const MAX_READ_MS = 250;

/** The next bytes of a backup. `data` is base64, and is empty while the peer is catching up. */
export interface BackupPage {
  readonly data: string;
  readonly done: boolean;
}

interface Download {
  readonly bytes: AsyncGenerator<Uint8Array, void>;
  readonly idleTimer: NodeJS.Timeout;
  readonly end: () => void;
  /** The page in progress. If it takes longer than `MAX_READ_MS`, a later read returns it. */
  next?: Promise<BackupPage> | undefined;
}

/** The backups that remote callers are reading. The peer produces a page only when the caller asks for it. */
export class BackupDownloads {
  readonly #open = new Map<string, Download>();
  readonly #limit: number;

  constructor(limit: number) {
    this.#limit = limit;
  }

  get size(): number {
    return this.#open.size;
  }

  /**
   * Returns the id to pass to `read`.
   * @param disconnected ends the download early
   * @throws RumeurError `OVERLOADED`
   */
  start(bytes: Download['bytes'], disconnected: AbortSignal | undefined, isPart = false): string {
    if (this.#open.size >= this.#limit) {
      throw new RumeurError('OVERLOADED', `too many backups are running: the limit is ${this.#limit}`, {
        hint: 'wait until one of them has finished',
      });
    }
    const id = nanoid();
    const end = (): void => {
      this.#open.delete(id);
      clearTimeout(idleTimer);
      disconnected?.removeEventListener('abort', end);
      void bytes.return();
    };
    // The long timeout is safe only if a disconnect also ends the download.
    const mayIdleLong = isPart && disconnected !== undefined;
    const maxIdleMs = mayIdleLong ? MAX_PART_IDLE_MS : MAX_IDLE_MS;
    const idleTimer = setTimeout(end, maxIdleMs).unref();
    disconnected?.addEventListener('abort', end);
    this.#open.set(id, { bytes, idleTimer, end });
    if (disconnected?.aborted) end();
    return id;
  }

  /** @throws RumeurError `NOT_FOUND`, or the error that ended the backup */
  async read(id: string): Promise<BackupPage> {
    const download = this.#open.get(id);
    if (!download) {
      throw new RumeurError('NOT_FOUND', 'this peer has no running backup with that id', {
        hint: 'a backup ends when its client disconnects or reads nothing for ten minutes; start a new one',
      });
    }
    download.idleTimer.refresh();
    download.next ??= readPage(download.bytes);
    const { next } = download;
    const [outcome] = (await waitAtMost(Promise.allSettled([next]), MAX_READ_MS)) ?? [];
    if (!outcome) return { data: '', done: false };
    download.next = undefined;
    if (outcome.status === 'rejected' || outcome.value.done) download.end();
    // The promise has settled, so this returns its page or throws its error.
    return next;
  }
}

async function readPage(bytes: Download['bytes']): Promise<BackupPage> {
  const parts: Uint8Array[] = [];
  let done = false;
  let size = 0;
  while (size < PAGE_BYTES) {
    const next = await bytes.next();
    if (next.done) {
      done = true;
      break;
    }
    parts.push(next.value);
    size += next.value.length;
  }
  return { data: Buffer.concat(parts).toString('base64'), done };
}
