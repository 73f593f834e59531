/**
 * The state of a device in IndexedDB, with a mirror in the memory of each tab. Each commit stores a new random
 * *revision*. A tab whose revision is not the stored one has missed a commit, and reads everything again. The
 * messages between the tabs only save that work.
 *
 * While the storage is full, the mirror of the tab that syncs is ahead of it by an *unstored* edit. The peers have
 * everything in that edit, so the tab may drop it at any time, and download it again.
 */
import { type DBSchema, deleteDB, type IDBPDatabase, type IDBPTransaction, openDB } from 'idb';
import { RumeurError } from '../client/connect-browser.ts';
import { browser, type Channel } from './browser.ts';
import { FreezeGuard } from './freeze-guard.ts';
import {
  combineEdits,
  type Edit,
  type Meta,
  type Page,
  type Pages,
  type State,
  type StoredWrite,
} from './records.ts';

/** The version of the IndexedDB database. A browser refuses to open a database of a later version. */
const FORMAT_VERSION = 1;
const TABLES = ['pages', 'writes', 'meta'] as const;
const META_KEY = 'meta';
/** An eviction in Chromium fails two attempts: the running transaction, and the next opening of the database. */
const MAX_ATTEMPTS = 5;

interface Schema extends DBSchema {
  pages: { key: number; value: Page };
  writes: { key: string; value: StoredWrite };
  meta: { key: string; value: { readonly revision: string; readonly meta: Meta } };
}

type Connection = IDBPDatabase<Schema> & { close(): void };
type Transaction = IDBPTransaction<Schema, typeof TABLES, 'readwrite'> & { abort(): void; commit(): void };
/** `strict` flushes to the disk. `relaxed` can lose the latest commits in a power loss. */
type Durability = 'strict' | 'relaxed';
/** Returns `undefined` to change nothing. It runs again if its transaction is retried. */
type BuildEdit = (state: State) => Edit | undefined;

interface Commit {
  readonly previousRevision: string | undefined;
  readonly revision: string;
  readonly edit: Edit;
}

interface Unstored {
  readonly edit: Edit;
  readonly error: RumeurError;
  /** The newest write that the edit deletes. A receipt settles the earlier ones only while this one is stored. */
  readonly lastDeleted: StoredWrite | undefined;
}

interface StoreListener {
  onChange(): void;
  /** The browser has deleted the data, which had these writes. */
  onEvict(writes: readonly StoredWrite[]): void;
  /** Another tab deletes the data. */
  onErase(): void;
}

const ignore = (): void => undefined;
const NO_LISTENER: StoreListener = { onChange: ignore, onEvict: ignore, onErase: ignore };

export class Store implements State {
  pages: Pages = new Map();
  writes = new Map<string, StoredWrite>();
  meta: Meta = {};
  unstored: Unstored | undefined;
  #revision: string | undefined;
  readonly #freezeGuard = new FreezeGuard();
  readonly #name: string;
  readonly #listener: StoreListener;
  readonly #channel: Channel<Commit | 'erase'>;
  #connection: Promise<Connection> | undefined;
  /** Settles when the last task has ended. */
  #queue: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(name: string, listener = NO_LISTENER) {
    this.#name = name;
    this.#listener = listener;
    this.#channel = new browser.BroadcastChannel(name);
    this.#channel.onmessage = ({ data }) => {
      if (data === 'erase') listener.onErase();
      // If this fails, the next commit reads the state again.
      else this.#enqueue(() => this.#receive(data)).catch(ignore);
    };
  }

  /**
   * Edits the newest state atomically. Commits run in the order of the calls.
   * @throws `DISK_FULL`, `DISK_FAILED`, `CLOSED`, `INVALID_STATE` for a newer format, or the error of `buildEdit`
   */
  commit(buildEdit: BuildEdit, durability: Durability = 'relaxed'): Promise<void> {
    return this.#enqueue(() => this.#transact(buildEdit, durability));
  }

  /**
   * Like `commit`, for an edit that must not wait for room. If the storage is full, the edit stays in the mirror,
   * and the next call stores it too.
   */
  commitOrKeep(buildEdit: BuildEdit, durability: Durability = 'relaxed'): Promise<void> {
    return this.#enqueue(async () => {
      if (await this.#storeOrKeep(buildEdit, durability)) return;
      const hasMadeRoom = await this.#deleteSettledWrites();
      if (hasMadeRoom) await this.#storeOrKeep(() => ({}), durability);
    });
  }

  /** Reads the commits that this tab has missed. */
  refresh(): Promise<void> {
    return this.commit(() => undefined);
  }

  /** Finishes the earlier commits, and refuses later ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#queue;
    this.#channel.close();
    this.#freezeGuard.close();
    await this.#disconnect();
  }

  /** Empties the mirror. Call it after `close`. */
  forget(): void {
    this.pages = new Map();
    this.writes = new Map();
    this.#listener.onChange();
  }

  /** Deletes the database, and makes the other tabs close it. Call it after `close`. */
  async erase(): Promise<void> {
    const channel = new browser.BroadcastChannel<'erase'>(this.#name);
    channel.postMessage('erase');
    channel.close();
    // A frozen tab blocks the deletion until it runs or closes, so the data must go first.
    await clearTables(this.#name).catch(ignore);
    const deleted = new Promise<void>((resolve, reject) => {
      deleteDB(this.#name, { blocked: () => resolve() }).then(resolve, reject);
    });
    await deleted.catch(rethrowStorageError);
  }

  #enqueue(task: () => Promise<void>): Promise<void> {
    if (this.#isClosed) return Promise.reject(createClosedError());
    const result = this.#queue.then(task).catch(rethrowStorageError);
    this.#queue = result.catch(ignore);
    return result;
  }

  async #receive(commit: Commit): Promise<void> {
    if (commit.revision === this.#revision) return;
    if (this.unstored) {
      this.unstored = undefined;
      // No stored state has this revision, so the next transaction reads everything again.
      this.#revision = crypto.randomUUID();
    }
    if (commit.previousRevision === this.#revision) this.#apply(commit);
    else await this.#transact(() => undefined, 'relaxed');
  }

  /** Returns false if the storage is full. */
  async #storeOrKeep(buildEdit: BuildEdit, durability: Durability): Promise<boolean> {
    let edit: Edit | undefined;
    const buildWholeEdit = (state: State): Edit | undefined => {
      edit = buildEdit(state);
      return edit && this.unstored ? combineEdits(this.unstored.edit, edit) : edit;
    };
    try {
      await this.#transact(buildWholeEdit, durability);
      if (edit) this.unstored = undefined;
      return true;
    } catch (error) {
      if (!edit || (error as RumeurError).code !== 'DISK_FULL') throw error;
      this.#keep(edit, error as RumeurError);
      return false;
    }
  }

  #keep(edit: Edit, error: RumeurError): void {
    let lastDeleted = this.unstored?.lastDeleted;
    for (const id of edit.deletedWrites ?? []) {
      const write = this.writes.get(id);
      if (write && write.seq > (lastDeleted?.seq ?? 0)) lastDeleted = write;
    }
    this.unstored = { edit: combineEdits(this.unstored?.edit ?? {}, edit), error, lastDeleted };
    this.#apply({ revision: this.#revision, edit });
  }

  /** A full storage accepts a transaction that only deletes. Returns whether this one has deleted anything. */
  async #deleteSettledWrites(): Promise<boolean> {
    const { unstored } = this;
    if (!unstored) return false;
    const { writes = [], deletedWrites = [] } = unstored.edit;
    // The storage has the rejected writes as pending ones, which the receipt must settle again after a reload.
    const keptId = writes.length > 0 ? unstored.lastDeleted?.id : undefined;
    const ids = deletedWrites.filter((id) => id !== keptId);
    if (ids.length === 0) return false;
    try {
      await this.#retry(async () => {
        const transaction = await this.#begin('relaxed');
        const requests = ids.map((id) => transaction.objectStore('writes').delete(id));
        await this.#finish(transaction, requests);
      });
    } catch (error) {
      if ((error as RumeurError).code === 'DISK_FULL') return false;
      throw error;
    }
    const remaining = deletedWrites.filter((id) => id === keptId);
    this.unstored = { ...unstored, edit: { ...unstored.edit, deletedWrites: remaining } };
    // The stored revision has not changed. Another one makes the other tabs read everything again.
    const revision = crypto.randomUUID();
    this.#channel.postMessage({ previousRevision: this.#revision, revision, edit: { deletedWrites: ids } });
    return true;
  }

  async #transact(buildEdit: BuildEdit, durability: Durability): Promise<void> {
    const commit = await this.#retry(() => this.#runTransaction(buildEdit, durability));
    if (!commit) return;
    this.#channel.postMessage(commit);
    this.#apply(commit);
  }

  /**
   * A browser may close the connection at any time, for example to evict the data. That aborts the running
   * transaction, as a freeze does. It then has stored nothing, so it is safe to run it again on a new connection.
   */
  async #retry<Result>(runTransaction: () => Promise<Result>): Promise<Result> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await runTransaction();
      } catch (cause) {
        await this.#disconnect();
        const error = toStorageError(cause);
        if (error.code !== 'DISK_FAILED' || attempt === MAX_ATTEMPTS) throw error;
      }
    }
  }

  /** Returns the stored commit, or `undefined` if there is nothing to change. */
  async #runTransaction(buildEdit: BuildEdit, durability: Durability): Promise<Commit | undefined> {
    const transaction = await this.#begin(durability);
    const stored = await transaction.objectStore('meta').get(META_KEY);
    if (stored?.revision !== this.#revision) await this.#load(transaction, stored);
    const edit = buildEdit(this);
    if (!edit) return undefined;
    const commit = { previousRevision: this.#revision, revision: crypto.randomUUID(), edit };
    await this.#finish(transaction, [...write(transaction, commit, stored?.meta)]);
    return commit;
  }

  async #begin(durability: Durability): Promise<Transaction> {
    this.#connection ??= openConnection(this.#name);
    const connection = await this.#connection;
    await this.#freezeGuard.resumed;
    const transaction = connection.transaction(TABLES, 'readwrite', { durability }) as Transaction;
    // A failed request also rejects this promise, which is awaited only after the edits.
    transaction.done.catch(ignore);
    this.#freezeGuard.transaction = transaction;
    return transaction;
  }

  /** After an explicit commit, the browser ends the transaction even if this tab is frozen. */
  async #finish(transaction: Transaction, requests: readonly Promise<unknown>[]): Promise<void> {
    this.#freezeGuard.transaction = undefined;
    transaction.commit();
    await Promise.all([transaction.done, ...requests]);
  }

  async #disconnect(): Promise<void> {
    const connection = await this.#connection?.catch(ignore);
    this.#connection = undefined;
    connection?.close();
  }

  async #load(transaction: Transaction, stored: Schema['meta']['value'] | undefined): Promise<void> {
    const [numbers, pages, writes] = await Promise.all([
      transaction.objectStore('pages').getAllKeys(),
      transaction.objectStore('pages').getAll(),
      transaction.objectStore('writes').getAll(),
    ]);
    writes.sort((a, b) => a.seq - b.seq);
    // Each write stores the id of the device, which only a deletion of the data changes.
    const hasOtherDevice = this.meta.device !== undefined && stored?.meta.device !== this.meta.device;
    if (!stored || hasOtherDevice) this.#listener.onEvict([...this.writes.values()]);
    this.unstored = undefined;
    this.pages = new Map(numbers.map((number, i) => [number, pages[i] as Page]));
    this.writes = new Map(writes.map((write) => [write.id, write]));
    this.meta = stored?.meta ?? {};
    this.#revision = stored?.revision;
    this.#listener.onChange();
  }

  #apply({ revision, edit }: { readonly revision: string | undefined; readonly edit: Edit }): void {
    if (edit.pages?.size) this.pages = new Map([...this.pages, ...edit.pages]);
    for (const write of edit.writes ?? []) this.writes.set(write.id, write);
    for (const id of edit.deletedWrites ?? []) this.writes.delete(id);
    this.meta = { ...this.meta, ...edit.meta };
    this.#revision = revision;
    this.#listener.onChange();
  }
}

function* write(
  transaction: Transaction,
  { revision, edit }: Commit,
  meta: Meta = {},
): Iterable<Promise<unknown>> {
  for (const [number, page] of edit.pages ?? []) yield transaction.objectStore('pages').put(page, number);
  for (const stored of edit.writes ?? []) yield transaction.objectStore('writes').put(stored, stored.id);
  for (const id of edit.deletedWrites ?? []) yield transaction.objectStore('writes').delete(id);
  yield transaction.objectStore('meta').put({ revision, meta: { ...meta, ...edit.meta } }, META_KEY);
}

async function openConnection(name: string): Promise<Connection> {
  const connection = (await openDB<Schema>(name, FORMAT_VERSION, {
    upgrade(created) {
      for (const table of TABLES) created.createObjectStore(table);
    },
    // Another tab deletes or converts the database, which this connection must not block.
    blocking: () => connection.close(),
  })) as Connection;
  return connection;
}

async function clearTables(name: string): Promise<void> {
  const connection = await openConnection(name);
  try {
    const transaction = connection.transaction(TABLES, 'readwrite') as Transaction;
    const requests = TABLES.map((table) => transaction.objectStore(table).clear());
    transaction.commit();
    await Promise.all([transaction.done, ...requests]);
  } finally {
    connection.close();
  }
}

export const createClosedError = (): RumeurError =>
  new RumeurError('CLOSED', 'the local copy is closed', { hint: 'call openLocal again' });

function rethrowStorageError(cause: unknown): never {
  throw toStorageError(cause);
}

function toStorageError(cause: unknown): RumeurError {
  if (cause instanceof RumeurError) return cause;
  const { name } = Object(cause) as Partial<Error>;
  if (name === 'VersionError') {
    return new RumeurError('INVALID_STATE', 'a newer version of Rumeur has stored the local data', {
      hint: 'reload the page to get that version. The data and its pending writes are unchanged',
      cause,
    });
  }
  if (name === 'QuotaExceededError') {
    const hint = 'free some space on this device, and write again';
    const error = new RumeurError('DISK_FULL', "the browser's storage is full", { hint, cause });
    // Code for browsers recognises a full storage by this name.
    error.name = name;
    return error;
  }
  return new RumeurError('DISK_FAILED', `the browser's storage has failed: ${String(cause)}`, {
    hint: 'allow this site to store data, and reload the page',
    cause,
  });
}
