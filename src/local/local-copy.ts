import { RumeurError } from '../client/connect-browser.js';
import { browser, requestPersistence } from './browser.js';
import { EntryList } from './entry-list.js';
import { freezeDeeply } from './json.js';
import { acceptIfEqual } from './merge.js';
import { type Edit, listPending, type State, type StoredWrite, type Write } from './records.js';
import { createClosedError, Store } from './store.js';
import type { SyncStatus } from './sync.js';
import { TabElection } from './tab-election.js';
import type { LocalOptions, LocalSnapshot, LocalStatus, RejectedWrite, Resolve } from './types.js';
import { checkFields, createArgumentError, parseChanges } from './validation.js';
import { Waiter } from './waiter.js';

/** The pending and the rejected writes together. Each tab keeps them in memory. */
const MAX_STORED_WRITES = 50_000;

type Snapshot = LocalSnapshot<unknown>;

/** Implements `LocalBucket`, without the types of the values. */
export class LocalCopy {
  readonly #options: LocalOptions & { readonly resolve: Resolve };
  readonly #name: string;
  readonly #store: Store;
  readonly #entries: EntryList;
  readonly #waiter = new Waiter();
  readonly #listeners = new Set<() => void>();
  /** The writes that are on their way to the disk. They show at once, so the next write builds on them. */
  readonly #unsaved = new Set<Write>();
  #election: TabElection | undefined;
  #sync: SyncStatus = { isLive: false, error: undefined };
  #isPersistent: boolean | undefined;
  #isClosed = false;
  #pendingCount = 0;
  #rejected: readonly RejectedWrite<unknown>[] = [];
  #snapshot: Snapshot | undefined;
  /** The snapshot that the listeners have last heard of. */
  #notified: Snapshot | undefined;

  constructor(options: LocalOptions) {
    const { name, bucket, prefix, resolve = acceptIfEqual } = options;
    this.#options = { ...options, resolve };
    this.#name = `rumeur ${JSON.stringify([name, bucket, prefix])}`;
    this.#entries = new EntryList(prefix, resolve);
    this.#store = new Store(this.#name, {
      onChange: () => this.#update(),
      onErase: () => void this.close().then(() => this.#store.forget()),
    });
  }

  /** Reads the stored data, and starts to sync in the background. */
  async open(): Promise<void> {
    try {
      await this.#store.refresh();
      if (this.#isClosed) throw createClosedError();
    } catch (error) {
      await this.close();
      throw error;
    }
    this.#election = new TabElection(this.#name, {
      ...this.#options,
      store: this.#store,
      waiter: this.#waiter,
      onStatus: (status) => this.#setSyncStatus(status),
    });
    void requestPersistence().then((isPersistent) => {
      this.#isPersistent = isPersistent;
      this.#notify();
    });
  }

  readonly get = (key: unknown): unknown => (typeof key === 'string' ? this.#entries.get(key) : undefined);

  readonly getSnapshot = (): Snapshot => {
    const next: Snapshot = {
      entries: this.#entries.list(),
      status: this.#getStatus(),
      error: this.#isClosed ? undefined : this.#sync.error,
      pending: this.#pendingCount,
      rejected: this.#rejected,
      isPersistent: this.#isPersistent,
    };
    const previous = this.#snapshot;
    const names = Object.keys(next) as (keyof Snapshot)[];
    if (previous && names.every((name) => next[name] === previous[name])) return previous;
    this.#snapshot = Object.freeze(next);
    return next;
  };

  readonly subscribe = (listener: () => void): (() => void) => {
    if (typeof listener !== 'function') throw createArgumentError('the listener must be a function');
    const notify = (): void => {
      try {
        listener();
      } catch (error) {
        browser.reportError(error);
      }
    };
    this.#listeners.add(notify);
    return () => void this.#listeners.delete(notify);
  };

  readonly set = (key: string, value: unknown, ...rest: unknown[]): Promise<string> =>
    this.batch([{ key, value }], ...rest);

  readonly delete = (key: string, ...rest: unknown[]): Promise<string> =>
    this.batch([{ key, deleted: true }], ...rest);

  readonly batch = async (changes: unknown, options?: unknown): Promise<string> => {
    if (this.#isClosed) throw createClosedError();
    // An option of the client, such as `ttlMs`, would have no effect.
    if (options !== undefined) throw createArgumentError('a local write takes no options');
    const values = parseChanges(this.#options.prefix, changes);
    const write: Write = {
      id: crypto.randomUUID(),
      changes: [...values].map(([key, value]) => ({ key, base: this.get(key), value })),
    };
    // A listener may write too, and its write must follow this one in the queue.
    const saved = this.#store.commit((state) => appendWrite(state, write), 'strict');
    this.#unsaved.add(write);
    this.#update();
    try {
      await saved;
      return write.id;
    } finally {
      this.#unsaved.delete(write);
      this.#update();
    }
  };

  readonly dismiss = (id: string): Promise<void> =>
    this.#store.commit(({ writes }) => (writes.get(id)?.code ? { deletedWrites: [id] } : undefined));

  readonly close = async (options: unknown = {}): Promise<void> => {
    checkFields(options, 'the options', ['erase']);
    this.#isClosed = true;
    this.#election?.close();
    this.#notify();
    await this.#store.close();
    if (options['erase'] !== true) return;
    this.#store.forget();
    await this.#store.erase();
  };

  #getStatus(): LocalStatus {
    if (this.#isClosed) return 'closed';
    if (this.#store.meta.cursor === undefined) return 'loading';
    return this.#sync.isLive ? 'live' : 'stale';
  }

  #setSyncStatus({ isLive, error }: SyncStatus): void {
    const isSameError =
      error?.code === this.#sync.error?.code && error?.message === this.#sync.error?.message;
    this.#sync = { isLive, error: isSameError ? this.#sync.error : error };
    this.#notify();
  }

  /** Derives what the application sees from the store and the unsaved writes. */
  #update(): void {
    const { pages, writes } = this.#store;
    const unsaved = [...this.#unsaved].filter(({ id }) => !writes.has(id));
    const pending = [...listPending(this.#store), ...unsaved];
    this.#pendingCount = pending.length;
    this.#entries.update(pages, pending);
    const rejected = [...writes.values()].filter(({ code }) => code !== undefined);
    const isSame =
      rejected.length === this.#rejected.length &&
      rejected.every(({ id }, i) => id === this.#rejected[i]?.id);
    if (!isSame) this.#rejected = Object.freeze(rejected.map(toRejectedWrite));
    this.#waiter.notify();
    this.#notify();
  }

  #notify(): void {
    // Without a listener, nothing may need the sorted entries.
    if (this.#listeners.size === 0) return;
    const snapshot = this.getSnapshot();
    if (snapshot === this.#notified) return;
    this.#notified = snapshot;
    for (const notify of [...this.#listeners]) {
      if (this.#listeners.has(notify)) notify();
    }
  }
}

function appendWrite({ writes, meta }: State, write: Write): Edit {
  if (writes.size >= MAX_STORED_WRITES) {
    throw new RumeurError(
      'LIMIT_REACHED',
      `${MAX_STORED_WRITES} writes are pending or rejected on this device`,
      {
        hint: 'go online, or dismiss the rejected writes',
      },
    );
  }
  const seq = (meta.lastSeq ?? 0) + 1;
  return { writes: [{ ...write, seq }], meta: { lastSeq: seq, device: meta.device ?? crypto.randomUUID() } };
}

function toRejectedWrite({ id, code = 'CONFLICT', changes }: StoredWrite): RejectedWrite<unknown> {
  const localChanges = changes.map(({ key, value }) =>
    value === undefined ? { key, deleted: true as const } : { key, value },
  );
  const rejected = { id, code, changes: localChanges };
  freezeDeeply(rejected);
  return rejected;
}
