/**
 * The limit of Rumeur's design: a `Map` in each process, a group commit, and a push over Socket.IO that each
 * neighbour acknowledges. It handles no conflict, no expiry and no fault, and never reads its file.
 */
import { type SessionData, Store } from 'express-session';
import { constants, type FileHandle, open } from 'node:fs/promises';
import { createServer, type ServerResponse } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Server } from 'socket.io';
import { io, type Socket } from 'socket.io-client';
import type { AppStores } from './create-app.ts';

export interface BareSettings {
  readonly kind: 'bare';
  readonly port: number;
  readonly neighbours: readonly number[];
  readonly file: string;
}

/** A delete has no text. */
type Write = readonly [key: string, text: string | null];

/** The file is a ring that is filled in advance, so that a flush changes no metadata. Rumeur's log does the same. */
const RING_BYTES = 2 ** 25;
const REDIAL_MS = 100;

/**
 * Returns a function that adds an item to a batch, and resolves when `run` has handled that batch.
 * @param waitToClose resolves when a new batch must stop collecting. It receives the end of the previous batch.
 */
function createBatcher<T>(
  waitToClose: (previous: Promise<unknown>) => Promise<unknown>,
  run: (items: T[]) => Promise<unknown>,
): (item: T) => Promise<unknown> {
  let items: T[] = [];
  let done: Promise<unknown> = Promise.resolve();
  const runBatch = (): Promise<unknown> => {
    const batch = items;
    items = [];
    return run(batch);
  };
  return (item) => {
    if (items.length === 0) done = waitToClose(done).then(runBatch);
    items.push(item);
    return done;
  };
}

class BareMesh {
  readonly #values = new Map<string, string>();
  readonly #file: FileHandle;
  readonly #links: readonly Socket[];
  #offset = 0;
  readonly #flush = createBatcher<readonly Write[]>(
    (previous) => previous,
    (commits) => this.#append(commits),
  );
  readonly write = createBatcher<Write>(
    () => nextTurn(),
    (writes) => this.#replicate(writes),
  );

  constructor(file: FileHandle, links: readonly Socket[]) {
    this.#file = file;
    this.#links = links;
  }

  read(key: string): unknown {
    return JSON.parse(this.#values.get(key) ?? 'null');
  }

  /** Resolves when the writes are on disk. */
  apply(writes: readonly Write[]): Promise<unknown> {
    for (const [key, text] of writes) {
      if (text === null) this.#values.delete(key);
      else this.#values.set(key, text);
    }
    return this.#flush(writes);
  }

  #replicate(writes: readonly Write[]): Promise<unknown> {
    const acks = this.#links.map((link) => link.emitWithAck('push', writes));
    return Promise.all([this.apply(writes), ...acks]);
  }

  async #append(commits: readonly (readonly Write[])[]): Promise<void> {
    const bytes = Buffer.from(JSON.stringify(commits));
    await this.#file.write(bytes, 0, bytes.length, this.#offset);
    this.#offset = (this.#offset + bytes.length) % RING_BYTES;
  }
}

class BareSessionStore extends Store {
  readonly #mesh: BareMesh;

  constructor(mesh: BareMesh) {
    super();
    this.#mesh = mesh;
  }

  get(id: string, callback: (error: null, session: SessionData | null) => void): void {
    queueMicrotask(() => callback(null, this.#mesh.read(id) as SessionData | null));
  }

  /** Like `RumeurStore`, it holds the headers back until the neighbours have the session. */
  set(id: string, session: SessionData, callback?: () => void): void {
    const { req: request } = session as { req?: { res: ServerResponse } };
    const response = request?.res;
    const socket = response?.socket;
    socket?.cork();
    void this.#mesh.write([id, JSON.stringify(session)]).then(() => {
      callback?.();
      if (!response?.writableEnded) socket?.uncork();
    });
  }

  override touch(_id: string, _session: SessionData, callback: () => void): void {
    queueMicrotask(callback);
  }

  destroy(id: string, callback?: () => void): void {
    void this.#mesh.write([id, null]).then(() => callback?.());
  }
}

export async function openBareStores({ port, neighbours, file }: BareSettings): Promise<AppStores> {
  const handle = await open(file, constants.O_CREAT | constants.O_WRONLY | constants.O_DSYNC);
  await handle.write(Buffer.alloc(RING_BYTES));
  const options = { transports: ['websocket'], reconnectionDelay: REDIAL_MS };
  const links = neighbours.map((neighbour) => io(`http://127.0.0.1:${neighbour}`, options));
  const mesh = new BareMesh(handle, links);
  const server = new Server(createServer().listen(port, '127.0.0.1'));
  server.on('connection', (socket) => {
    socket.on('push', (writes: Write[], acknowledge: () => void) => {
      void mesh.apply(writes);
      acknowledge();
    });
  });
  await Promise.all(links.map((link) => new Promise<void>((resolve) => link.once('connect', resolve))));
  return {
    sessions: new BareSessionStore(mesh),
    getPage: (key) => Promise.resolve(mesh.read(key)),
    setPage: (key, page) => mesh.write([key, JSON.stringify(page)]),
  };
}
