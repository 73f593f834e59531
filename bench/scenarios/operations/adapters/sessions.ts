/** The session stores, beside connect-redis, which both Express and Fastify accept. */
import type * as Express from '../../../../src/integrations/express-session.ts';
import type * as Fastify from '../../../../src/integrations/fastify-session.ts';
import { importLibrary } from '../../../systems/rumeur-peer.ts';
import { buildDocument, checkDocument, times, TTL_MS } from '../fixtures.ts';
import { check, type Input, toCallerKey, type Workload } from '../operation.ts';
import { defineAdapter, type StoreOperation } from './define-adapter.ts';

const SESSION_BYTES: Input = { unit: 'bytes', small: 100, large: 10_000 };

interface Session {
  cookie: { originalMaxAge: number; expires: Date };
  visits: number;
}

type Callback = (error: Error | null, result?: Session | null) => void;

/** The methods that the libraries call. */
interface CallbackStore {
  get(id: string, callback: Callback): void;
  set(id: string, session: Session, callback: Callback): void;
  destroy(id: string, callback: Callback): void;
  touch?(id: string, session: Session, callback: Callback): void;
  compareAndSet?(id: string, generation: string, session: Session, callback: Callback): void;
}

const buildCookie = (): Session['cookie'] => ({
  originalMaxAge: TTL_MS,
  expires: new Date(Date.now() + TTL_MS),
});
const buildSession = (bytes: number): Session => ({
  ...buildDocument(bytes),
  cookie: buildCookie(),
  visits: 0,
});

/** Unlike `promisify`, it accepts a method that also returns a promise, as those of connect-redis do. */
function waitFor(call: (callback: Callback) => void): Promise<Session | null | undefined> {
  return new Promise((resolve, reject) => {
    call((error, session) => (error ? reject(error) : resolve(session)));
  });
}

/** The steps of a request, as both libraries make them. */
function wrapStore(store: CallbackStore) {
  const create = (id: string, session: Session) => waitFor((done) => store.set(id, session, done));
  return {
    create,
    destroy: (id: string) => waitFor((done) => store.destroy(id, done)),
    touch: (id: string, session: Session) => waitFor((done) => store.touch?.(id, session, done)),
    save(id: string, session: Session) {
      if (!store.compareAndSet) return create(id, session);
      // A session without metadata has its id as its generation.
      return waitFor((done) => store.compareAndSet?.(id, id, session, done));
    },
    async load(id: string, bytes: number): Promise<Session> {
      const session = (await waitFor((done) => store.get(id, done))) as Session;
      checkDocument(session, bytes);
      session.cookie = buildCookie();
      return session;
    },
  };
}

type Sessions = ReturnType<typeof wrapStore>;

const createForCallers = (sessions: Sessions, workload: Workload): Promise<unknown> =>
  Promise.all(
    times(workload.callers, (i) => sessions.create(toCallerKey(workload, i), buildSession(workload.size))),
  );

let connectRedis: Promise<Sessions> | undefined;

/** All rows share one client, as those of Rumeur do. Each new client of node-redis would start cold. */
function openConnectRedis(_: unknown, { urls: [url = ''] }: Workload): Promise<Sessions> {
  connectRedis ??= createConnectRedis(url);
  return connectRedis;
}

async function createConnectRedis(url: string): Promise<Sessions> {
  const { createClient } = await import('redis');
  const { RedisStore } = await import('connect-redis');
  const client = await createClient({ url }).connect();
  return wrapStore(new RedisStore({ client }) as CallbackStore);
}

const OPERATIONS: readonly StoreOperation<Sessions>[] = [
  {
    name: 'load',
    input: SESSION_BYTES,
    async prepare(sessions, workload) {
      await createForCallers(sessions, workload);
      return (id) => sessions.load(id, workload.size);
    },
  },
  {
    name: 'load and save',
    input: SESSION_BYTES,
    async prepare(sessions, workload) {
      await createForCallers(sessions, workload);
      const visits = times(workload.callers, () => 0);
      return async (id, _, caller) => {
        const session = await sessions.load(id, workload.size);
        check(session.visits, visits[caller]);
        session.visits++;
        visits[caller] = session.visits;
        await sessions.save(id, session);
      };
    },
  },
  {
    name: 'create, load and destroy',
    prepare:
      (sessions, { size }) =>
      async (key, i) => {
        const id = key + String(i);
        await sessions.create(id, buildSession(size));
        await sessions.load(id, size);
        await sessions.destroy(id);
      },
  },
];

const TOUCH: StoreOperation<Sessions> = {
  name: 'load and touch',
  async prepare(sessions, workload) {
    await createForCallers(sessions, workload);
    return async (id) => sessions.touch(id, await sessions.load(id, workload.size));
  },
};

export const SESSION_OPERATIONS = [
  ...defineAdapter(
    {
      name: 'express-session',
      async open(db, { checkout }) {
        const { RumeurStore } = await importLibrary<typeof Express>(checkout, './express-session');
        return wrapStore(new RumeurStore(db));
      },
      openRedis: openConnectRedis,
    },
    [...OPERATIONS, TOUCH],
  ),
  ...defineAdapter(
    {
      name: 'fastify-session',
      async open(db, { checkout }) {
        const { RumeurSessionStore } = await importLibrary<typeof Fastify>(checkout, './fastify-session');
        return wrapStore(new RumeurSessionStore(db) as CallbackStore);
      },
      openRedis: openConnectRedis,
    },
    OPERATIONS,
  ),
];
