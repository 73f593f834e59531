/** The application that each tab runs. A test calls the functions of `app` through `Tab`. Keys lack the prefix. */
import { openDB } from 'idb';
import type { Json } from '../../../../src/client/connect.ts';
import { connect, type RumeurError } from '../../../../src/client/connect-browser.ts';
import { CONFLICT, type LocalBucket, openLocal, type Resolve } from '../../../../src/local/index.ts';
import { checkScreen, planWrite, type WritePlan } from './workload.ts';

export interface PageConfig {
  readonly user: string;
  readonly bucket: string;
  readonly endpoints: readonly string[];
  readonly tokenUrl: string;
  readonly isResolveBroken?: boolean;
}

export interface Failure {
  readonly name: string;
  readonly code: string;
  readonly message: string;
  readonly hint: string | undefined;
  readonly details: unknown;
}

export interface PageState {
  readonly status: string;
  readonly error: Failure | undefined;
  readonly pending: number;
  readonly rejected: readonly { readonly id: string; readonly code: string; readonly key: string }[];
  readonly values: Readonly<Record<string, Json>>;
}

export type App = typeof app;

const TIMEOUT_MS = 5000;
const CIRCULAR: unknown[] = [];
CIRCULAR.push(CIRCULAR);
/** These values cannot travel from the test to the page. */
const NOT_JSON = { undefined, nan: NaN, bigint: 1n, function: () => 1, map: new Map(), circular: CIRCULAR };

const page = globalThis as unknown as EventTarget & {
  app: App;
  indexedDB: { databases(): Promise<{ name: string; version: number }[]> };
};
let local: LocalBucket;
let prefix: string;
/** The keys of each snapshot that a listener has received. */
const screens: string[][] = [];

/** Fields whose names start with `count` are counters, which show a write that is applied twice. */
const mergeCounters: Resolve = ({ field, base, mine, theirs }) => {
  if (!field?.startsWith('count')) return CONFLICT;
  return Number(theirs ?? 0) + Number(mine) - Number(base ?? 0);
};

function failToResolve(): never {
  throw new Error('a bug in the application');
}

async function fetchToken(url: string): Promise<string> {
  const reply = await fetch(url);
  if (!reply.ok) throw new Error('the user is logged out');
  return reply.text();
}

function describeFailure({ name, code, message, hint, details }: RumeurError): Failure {
  return { name, code, message, hint, details };
}

function listValues(): Record<string, Json> {
  const { entries } = local.getSnapshot();
  return Object.fromEntries(entries.map(({ key, value }) => [key.slice(prefix.length), value]));
}

const app = {
  async open({ user, bucket, endpoints, tokenUrl, isResolveBroken }: PageConfig): Promise<void> {
    const token = (): Promise<string> => fetchToken(tokenUrl);
    prefix = `${user}/`;
    local = await openLocal({
      name: user,
      bucket,
      prefix,
      connect: () => connect({ endpoints, discover: false, timeoutMs: TIMEOUT_MS, token }),
      resolve: isResolveBroken ? failToResolve : mergeCounters,
    });
  },

  getState(): PageState {
    const { status, error, pending, rejected } = local.getSnapshot();
    return {
      status,
      error: error && describeFailure(error),
      pending,
      rejected: rejected.map(({ id, code, changes }) => ({
        id,
        code,
        key: changes[0]?.key.slice(prefix.length) ?? '',
      })),
      values: listValues(),
    };
  },

  set: (key: string, value: Json) => local.set(prefix + key, value),
  /** Starts one write for each value, without waiting in between. */
  setEach: (values: Record<string, Json>): Promise<string[]> =>
    Promise.all(Object.entries(values).map(([key, value]) => app.set(key, value))),
  edit: (key: string, fields: Record<string, Json>) =>
    local.set(prefix + key, { ...(local.get(prefix + key) as object), ...fields }),
  increment(key: string, by: number): Promise<string> {
    const { count } = local.get(prefix + key) as { count: number };
    return app.edit(key, { count: count + by });
  },
  delete: (key: string) => local.delete(prefix + key),
  /** Writes one batch, in which `null` is a delete. */
  batch: (values: Record<string, Json>) =>
    local.batch(
      Object.entries(values).map(([key, value]) =>
        value === null ? { key: prefix + key, deleted: true } : { key: prefix + key, value },
      ),
    ),
  setNotJson: (kind: keyof typeof NOT_JSON) => local.set(`${prefix}bad`, NOT_JSON[kind] as Json),
  dismiss: (id: string) => local.dismiss(id),
  erase: () => local.close({ erase: true }),

  /** Returns `undefined` if the screen has nothing to apply the plan to. */
  async writePlanned(plan: WritePlan): Promise<{ id: string; keys: string[] } | undefined> {
    const values = planWrite(plan, listValues());
    if (!values) return undefined;
    return { id: await app.batch(values), keys: Object.keys(values) };
  },

  /** Makes each violation on the screen an uncaught error of the page. */
  checkScreens(): void {
    let previous = listValues();
    local.subscribe(() => {
      const current = listValues();
      const violation = checkScreen(previous, current);
      previous = current;
      if (violation) throw new Error(violation);
    });
  },

  recordScreens(): void {
    local.subscribe(() => screens.push(Object.keys(listValues())));
  },
  getScreens: () => screens,

  /** A headless browser shows all tabs at once, so this stands in for a switch to this tab. */
  show: () => page.dispatchEvent(new Event('visibilitychange')),
  removeIndexedDb(): void {
    Object.defineProperty(page, 'indexedDB', { value: undefined });
  },
  listDatabases: () => page.indexedDB.databases(),

  /** Raises the version of the stored format, as a newer release would. Returns the number of stored writes. */
  async raiseFormat(): Promise<number> {
    const [stored] = await page.indexedDB.databases();
    if (!stored) throw new Error('the page has no database');
    const database = await openDB(stored.name, stored.version + 1);
    const count = await database.count('writes');
    (database as unknown as { close(): void }).close();
    return count;
  },

  /** An error loses its fields on the way to the test, so this returns it as data. */
  async call(name: string, args: unknown[]): Promise<{ result?: unknown; failure?: Failure }> {
    const functions = app as unknown as Record<string, (...args: unknown[]) => unknown>;
    try {
      return { result: await functions[name]?.(...args) };
    } catch (error) {
      return { failure: describeFailure(error as RumeurError) };
    }
  },
};

page.app = app;
