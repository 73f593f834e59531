/**
 * The state of a device in IndexedDB, with a mirror in the memory of each tab. Each commit stores a new random
 * *revision*. A tab whose revision is not the stored one has missed a commit, and reads everything again. The
 * messages between the tabs only save that work.
 */
import { type DBSchema, deleteDB, type IDBPDatabase, type IDBPTransaction, openDB } from 'idb';
import { RumeurError } from '../client/connect-browser.js';
import { browser, type Channel } from './browser.js';
import type { Edit, Meta, Page, Pages, State, StoredWrite } from './records.js';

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
type Transaction = IDBPTransaction<Schema, typeof TABLES, 'readwrite'>;
/** `strict` flushes to the disk. `relaxed` can lose the latest commits in a power loss. */
type Durability = 'strict' | 'relaxed';
/** Returns `undefined` to change nothing. It runs again if its transaction is retried. */
type BuildEdit = (state: State) => Edit | undefined;

interface Commit {
  readonly previousRevision: string | undefined;
  readonly revision: string;
  readonly edit: Edit;
}

interface StoreListener {
  onChange(): void;
  /** Another tab deletes the data. */
  onErase(): void;
}

const ignore = (): void => undefined;

export class Store implements State {
  pages: Pages = new Map();
  writes = new Map<string, StoredWrite>();
  meta: Meta = {};
  #revision: string | undefined;
  readonly #name: string;
  readonly #listener: StoreListener;
  readonly #channel: Channel<Commit | 'erase'>;
  #connection: Promise<Connection> | undefined;
  /** Settles when the last task has ended. */
  #queue: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(name: string, listener: StoreListener) {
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

  /** Reads the commits that this tab has missed. */
  refresh(): Promise<void> {
    return this.commit(() => undefined);
  }

  /** Finishes the earlier commits, and refuses later ones. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#queue;
    this.#channel.close();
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
    if (commit.previousRevision === this.#revision) this.#apply(commit);
    else await this.#transact(() => undefined, 'relaxed');
  }

  async #transact(buildEdit: BuildEdit, durability: Durability): Promise<void> {
    const commit = await this.#retry(() => this.#runTransaction(buildEdit, durability));
    if (!commit) return;
    this.#channel.postMessage(commit);
    this.#apply(commit);
  }

  /**
   * A browser may close the connection at any time, for example to evict the data. That aborts the running
   * transaction, which then has stored nothing, so it is safe to run it again on a new connection.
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
    this.#connection ??= openConnection(this.#name);
    const connection = await this.#connection;
    const transaction: Transaction = connection.transaction(TABLES, 'readwrite', { durability });
    // A failed request also rejects this promise, which is awaited only after the edits.
    transaction.done.catch(ignore);
    const stored = await transaction.objectStore('meta').get(META_KEY);
    if (stored?.revision !== this.#revision) await this.#load(transaction, stored);
    const edit = buildEdit(this);
    if (!edit) return undefined;
    const commit = { previousRevision: this.#revision, revision: crypto.randomUUID(), edit };
    await Promise.all([transaction.done, ...this.#write(transaction, commit)]);
    return commit;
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
    this.pages = new Map(numbers.map((number, i) => [number, pages[i] as Page]));
    this.writes = new Map(writes.map((write) => [write.id, write]));
    this.meta = stored?.meta ?? {};
    this.#revision = stored?.revision;
    this.#listener.onChange();
  }

  *#write(transaction: Transaction, { revision, edit }: Commit): Iterable<Promise<unknown>> {
    for (const [number, page] of edit.pages ?? []) yield transaction.objectStore('pages').put(page, number);
    for (const write of edit.writes ?? []) yield transaction.objectStore('writes').put(write, write.id);
    for (const id of edit.deletedWrites ?? []) yield transaction.objectStore('writes').delete(id);
    yield transaction.objectStore('meta').put({ revision, meta: { ...this.meta, ...edit.meta } }, META_KEY);
  }

  #apply({ revision, edit }: Commit): void {
    if (edit.pages?.size) this.pages = new Map([...this.pages, ...edit.pages]);
    for (const write of edit.writes ?? []) this.writes.set(write.id, write);
    for (const id of edit.deletedWrites ?? []) this.writes.delete(id);
    this.meta = { ...this.meta, ...edit.meta };
    this.#revision = revision;
    this.#listener.onChange();
  }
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
    const transaction = connection.transaction(TABLES, 'readwrite');
    await Promise.all([transaction.done, ...TABLES.map((table) => transaction.objectStore(table).clear())]);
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
