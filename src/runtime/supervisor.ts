import { access, constants, statfs } from 'node:fs/promises';
import { type RumeurError, toRumeurError } from '../model/base/errors.js';
import type { ReadableStore, Store, StoreSizes } from '../storage/store.js';
import { failureNote, type PutBack, putBackNote, releaseNote, resumedNote } from './disk-log-events.js';
import type { Config } from '../config/config.js';
import type { FirstStore } from './initial-open.js';
import { type Handle, type Life, readOnlyLife, unreadableLife } from './incarnation.js';
import type { StoreOpener } from './open-store.js';
import { type Deed, type Outcome, Recovery, type Room } from './recovery.js';
import { Session, type SessionOptions } from './running-replica.js';

export interface KeeperOptions extends Omit<SessionOptions, 'onFailure' | 'onPutBack'> {
  readonly opener: StoreOpener;
  /**
   * A life has failed: what was not on the disk counts as lost, although watchers may have heard of it. It comes back from
   * other peers if it got to them.
   */
  readonly onLoss: (error: RumeurError) => void;
}

/** How the store is, and why nothing can be written. */
export interface DiskState {
  /** Why nothing can be written at present. */
  readonly error: RumeurError | undefined;
  /** Since when, in milliseconds since 1970. */
  readonly since: number;
  /** The last that is known; `undefined` where there is no disk. */
  readonly sizes: StoreSizes | undefined;
  /** What has come of the last damage of the store, since the start; `undefined` when there was none, or it is under way. */
  readonly putBack: PutBack | undefined;
}

/**
 * Keeps a peer alive over failures of its disk, and over mistakes of ours: ends a life that has failed, reads from the store
 * opened anew, and begins a new life when that can be written. `Recovery` decides, this performs.
 */
export class Keeper {
  readonly #options: KeeperOptions;
  readonly #recovery = new Recovery();
  #life: Life;
  #session: Session | undefined;
  /** The store while it can only be read. */
  #store: ReadableStore | undefined;
  #sizes: StoreSizes | undefined;
  /** What the files took of a store that has been given up, until another one has been opened. */
  #formerBytes = 0;
  #putBack: PutBack | undefined;
  #recovering: Promise<void> = Promise.resolve();
  #stopping: Promise<void> = Promise.resolve();
  #closed = false;
  #wakeUp: () => void = () => undefined;

  constructor(first: FirstStore, options: KeeperOptions) {
    this.#options = options;
    const handle: Handle = { over: undefined };
    this.#sizes = ('storage' in first ? first.storage : first.store).sizes();
    if ('storage' in first) {
      this.#life = this.#session = this.#begin(first.storage, handle);
      return;
    }
    const { store, stored, failure } = first;
    this.#store = store;
    this.#life = readOnlyLife(options, stored, store.view, handle, failure);
    options.onNote(failureNote(failure));
    this.#recovering = this.#run(this.#recovery.readOnly(failure, options.wallClock()));
  }

  /** The present one. */
  get life(): Life {
    return this.#life;
  }

  get disk(): DiskState {
    const { error, since } = this.#recovery.error
      ? this.#recovery
      : (this.#session?.loop.stalled ?? NO_ERROR);
    if (!this.#life.handle.over) this.#sizes = (this.#session ?? this.#store)?.sizes() ?? this.#sizes;
    return { error, since, sizes: this.#sizes, putBack: this.#putBack };
  }

  /** Says goodbye on every link; what is queued is handled before. A store that failed is not opened any more. */
  async leave(): Promise<void> {
    this.#closed = true;
    this.#wakeUp();
    await this.#recovering;
    await this.#session?.leave();
  }

  /** Closes the links, and takes and dials no further ones. */
  async stop(): Promise<void> {
    await Promise.all([this.#stopping, this.#session?.stop()]);
  }

  /** Flushes and releases the store. @throws RumeurError `DISK_FULL`, `DISK_FAILED` */
  async close(): Promise<void> {
    await this.#session?.close();
    await this.#store?.close();
  }

  #begin(storage: Store, handle: Handle): Session {
    return new Session(storage, handle, {
      ...this.#options,
      onFailure: (error) => this.#onFailure(error),
      onPutBack: (putBack) => {
        this.#putBack = putBack;
        this.#options.onNote(putBackNote(putBack));
      },
    });
  }

  #onFailure(error: RumeurError): void {
    this.#life.handle.over = error;
    this.#life = unreadableLife(this.#life, error);
    this.#options.onNote(failureNote(error));
    this.#options.onLoss(error);
    const deed = this.#recovery.failed(error, performance.now(), this.#options.wallClock());
    this.#recovering = this.#run(deed);
  }

  async #run(first: Deed): Promise<void> {
    let deed: Deed | undefined = first;
    while (deed && !this.#closed) deed = this.#recovery.next(await this.#perform(deed), performance.now());
  }

  /** Never rejects: what goes wrong is an outcome. */
  async #perform(deed: Deed): Promise<Outcome> {
    try {
      switch (deed.kind) {
        case 'close':
          await this.#giveUp();
          return { kind: 'closed' };
        case 'open':
          await this.#open();
          return { kind: 'opened' };
        case 'measure':
          return { kind: 'room', room: await roomIn(this.#options.config) };
        case 'begin':
          await this.#goOn();
          return { kind: 'begun' };
        case 'wait':
          await this.#wait(deed.ms);
          return { kind: 'waited' };
      }
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // The same again says nothing new, nor does a handle of our own that does not come to an end.
      if (error.code !== 'IN_USE' && error.message !== this.#recovery.error?.message)
        this.#options.onNote(failureNote(error));
      return { kind: 'failed', error };
    }
  }

  async #giveUp(): Promise<void> {
    const former = this.#session ?? this.#store;
    if (this.#session ?? this.#store?.stored) this.#formerBytes = this.#sizes?.fileBytes ?? 0;
    if (this.#session)
      this.#stopping = Promise.all([this.#stopping, this.#session.stop()]).then(() => undefined);
    this.#session = this.#store = undefined;
    try {
      await former?.close();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // A store that has failed says so once more.
      if (error !== this.#recovery.error) this.#options.onNote(releaseNote(error));
    }
  }

  async #open(): Promise<void> {
    const store = await this.#options.opener.open(this.#formerBytes, this.#life.failure?.code === 'IN_USE');
    this.#formerBytes = 0;
    this.#store = store;
    const { failure } = this.#life;
    const { stored, view } = store;
    if (!failure || !stored) return;
    this.#life = readOnlyLife(this.#options, stored, view, { over: undefined }, failure);
  }

  async #goOn(): Promise<void> {
    const { failure, handle } = this.#life;
    if (!this.#store || !failure) return;
    const store = this.#store;
    this.#store = undefined;
    let storage: Store;
    try {
      storage = await store.begin();
    } catch (thrown) {
      const error = toRumeurError(thrown);
      // Nor is it good for reading any more.
      handle.over = error;
      this.#life = unreadableLife(this.#life, error);
      throw error;
    }
    // Where there was nothing to be read before it began, the handle is that of the store that failed.
    this.#life = this.#session = this.#begin(storage, handle.over ? { over: undefined } : handle);
    this.#options.onNote(resumedNote(failure, this.#options.wallClock() - this.#recovery.since));
  }

  #wait(ms: number): Promise<void> {
    return new Promise((resolve) => {
      const timer = setTimeout(resolve, ms);
      this.#wakeUp = () => {
        clearTimeout(timer);
        resolve();
      };
    });
  }
}

const NO_ERROR = { error: undefined, since: 0 };

/** What is left on the file system with the data; `undefined` without a disk, or where nobody says. */
export async function roomIn({ storage, dataDir }: Config): Promise<Room | undefined> {
  if (storage === 'memory') return undefined;
  try {
    const { bavail, blocks, bsize } = await statfs(dataDir);
    const isWritable = await access(dataDir, constants.W_OK).then(
      () => true,
      () => false,
    );
    return { freeBytes: bavail * bsize, totalBytes: blocks * bsize, isWritable };
  } catch {
    // Whoever cannot be asked is tried.
    return undefined;
  }
}
