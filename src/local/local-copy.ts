import { RumeurError } from '../client/connect-browser.ts';
import { reportError, requestPersistence } from './browser.ts';
import { EntryList } from './entry-list.ts';
import { freezeDeeply } from './json.ts';
import { acceptIfEqual } from './merge.ts';
import { Owner } from './owner.ts';
import { patchObject } from './patch-object.ts';
import { type Change, type Edit, listPending, type State, type StoredWrite, type Write } from './records.ts';
import { releaseReceipt } from './release-receipt.ts';
import { createClosedError, Store } from './store.ts';
import type { SyncStatus } from './sync.ts';
import { TabElection } from './tab-election.ts';
import type { LocalOptions, LocalSnapshot, LocalStatus, RejectedWrite, Resolve } from './types.ts';
import { checkFields, checkKey, createArgumentError, type ParsedChange, parseChanges } from './validation.ts';
import { Waiter } from './waiter.ts';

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
  /** The writes that the browser has deleted. The user may have asked for that, so they are not stored again. */
  readonly #evicted = new Map<string, StoredWrite>();
  /** The keys that the application has read with `get` since it last yielded. */
  readonly #justRead = new Set<string>();
  #election: TabElection | undefined;
  #sync: SyncStatus = { isLive: false, error: undefined };
  #isPersistent: boolean | undefined;
  #isClosed = false;
  #isReceiptGone = false;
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
      onEvict: (writes) => {
        for (const write of writes) this.#evicted.set(write.id, { code: 'EVICTED', ...write });
      },
      onErase: () => void this.close().then(() => this.#forget()),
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
    const owner = new Owner(this.#options, this.#store);
    this.#election = new TabElection(this.#name, {
      ...this.#options,
      store: this.#store,
      waiter: this.#waiter,
      owner,
      onStatus: (status) => {
        if (status.error) owner.noteFailure();
        this.#setSyncStatus(status);
      },
    });
    void requestPersistence().then((isPersistent) => {
      this.#isPersistent = isPersistent;
      this.#notify();
    });
  }

  readonly get = (key: unknown): unknown => {
    if (typeof key !== 'string') return undefined;
    if (this.#justRead.size === 0) queueMicrotask(() => this.#justRead.clear());
    this.#justRead.add(key);
    return this.#entries.get(key);
  };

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
        reportError(error);
      }
    };
    this.#listeners.add(notify);
    return () => void this.#listeners.delete(notify);
  };

  readonly set = async (key: string, value: unknown, options: unknown = {}): Promise<string> => {
    checkFields(options, 'the options', ['base']);
    return this.batch([{ ...options, key, value }]);
  };

  readonly patch = async (key: string, fields: unknown, options: unknown = {}): Promise<string> => {
    if (this.#isClosed) throw createClosedError();
    checkFields(options, 'the options', ['remove']);
    checkKey(this.#options.prefix, key);
    const base = this.#entries.get(key);
    return this.batch([{ key, base, value: patchObject(key, base, fields, options['remove']) }]);
  };

  readonly delete = async (key: string, options: unknown = {}): Promise<string> => {
    checkFields(options, 'the options', ['base']);
    return this.batch([{ ...options, key, deleted: true }]);
  };

  readonly batch = async (changes: unknown, options?: unknown): Promise<string> => {
    if (this.#isClosed) throw createClosedError();
    // An option of the client, such as `ttlMs`, would have no effect.
    if (options !== undefined) throw createArgumentError('a local batch takes no options');
    const parsed = parseChanges(this.#options.prefix, changes);
    const write: Write = {
      id: crypto.randomUUID(),
      changes: [...parsed].map(([key, change]) => this.#addBase(key, change)),
    };
    for (const key of parsed.keys()) this.#entries.olderCopies.recordWrite(key);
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

  readonly dismiss = async (id: string): Promise<void> => {
    await this.#store.commitOrKeep(({ writes }) =>
      writes.get(id)?.code ? { deletedWrites: [id] } : undefined,
    );
    if (this.#evicted.delete(id)) this.#update();
  };

  readonly close = async (options: unknown = {}): Promise<void> => {
    checkFields(options, 'the options', ['erase']);
    this.#isClosed = true;
    this.#election?.close();
    this.#notify();
    await this.#store.close();
    if (options['erase'] !== true) return;
    const { pages, writes, meta } = this.#store;
    this.#forget();
    await this.#store.erase();
    const state = { pages, writes, meta };
    const erased = { name: this.#name, state, wasLive: this.#sync.isLive };
    if (!this.#isReceiptGone) this.#isReceiptGone = await releaseReceipt(this.#options, erased);
  };

  #forget(): void {
    this.#evicted.clear();
    this.#store.forget();
  }

  #addBase(key: string, change: ParsedChange): Change {
    const { value } = change;
    if ('base' in change) return { key, base: change.base, value };
    const base = this.#entries.get(key);
    const unseen = this.#justRead.has(key)
      ? []
      : this.#entries.olderCopies.listRevertedFields(key, base, value);
    return unseen.length === 0 ? { key, base, value } : { key, base, value, unseen };
  }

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
    const stored = [...writes.values()].filter(({ code }) => code !== undefined);
    const rejected = [...this.#evicted.values(), ...stored.sort((a, b) => a.seq - b.seq)];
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
