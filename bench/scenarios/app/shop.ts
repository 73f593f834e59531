/** A shop without sticky sessions: each request of a user goes to the next process, and two in five write. */
import express, { type Express } from 'express';
import session from 'express-session';
import { once } from 'node:events';
import { Agent, get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { type AppStores, choosePageKey, PAGE, PAGE_TTL_MS, SESSION_OPTIONS } from './create-app.ts';
import { type LoadResult, summarizeLoad } from './user-load.ts';

const ITEMS_PER_VISIT = 4;
const SEE_OTHER = 303;
const LOGGED_OUT = 'anonymous';

interface Cart {
  items?: number;
}

/** Each page is the number of items in the cart. */
export function createShop(stores: AppStores): Express {
  const app = express().use(session({ ...SESSION_OPTIONS, store: stores.sessions }));
  app.get('/page', async (request, response) => {
    const key = choosePageKey();
    if (!(await stores.getPage(key))) await stores.setPage(key, PAGE, PAGE_TTL_MS);
    response.send(String((request.session as Cart).items ?? LOGGED_OUT));
  });
  app.get('/login', (request, response, next) => {
    request.session.regenerate((error) => {
      (request.session as Cart).items = 0;
      if (error) next(error);
      else response.send('0');
    });
  });
  app.get('/add', (request, response) => {
    const cart = request.session as Cart;
    if (cart.items !== undefined) cart.items++;
    response.redirect(SEE_OTHER, '/page');
  });
  app.get('/logout', (request, response, next) => {
    request.session.destroy((error) => (error ? next(error) : response.send(LOGGED_OUT)));
  });
  return app;
}

/** Yields each path of a visit, with the right response. A redirect has none. */
function* listSteps(): Generator<[path: string, expected?: string]> {
  yield ['/login', '0'];
  for (let items = 1; items <= ITEMS_PER_VISIT; items++) {
    yield ['/add'];
    yield ['/page', String(items)];
    yield ['/page', String(items)];
  }
  yield ['/logout', LOGGED_OUT];
  yield ['/page', LOGGED_OUT];
}

export class ShopLoad {
  readonly #agent = new Agent({ keepAlive: true });
  readonly #ports: readonly number[];
  readonly #mustBeRight: boolean;

  /** @param mustBeRight whether a response that misses an earlier write fails the run */
  constructor(ports: readonly number[], mustBeRight: boolean) {
    this.#ports = ports;
    this.#mustBeRight = mustBeRight;
  }

  async run(callers: number, durationMs: number): Promise<LoadResult> {
    const times: number[] = [];
    let visits = 0;
    let wrongVisits = 0;
    const begin = performance.now();
    const runCaller = async (_: unknown, position: number): Promise<void> => {
      while (performance.now() - begin < durationMs) {
        const isRight = await this.#visit(position, times);
        visits++;
        if (!isRight) wrongVisits++;
      }
    };
    await Promise.all(Array.from({ length: callers }, runCaller));
    return { ...summarizeLoad(times, begin), wrongPercent: (100 * wrongVisits) / visits };
  }

  close(): void {
    this.#agent.destroy();
  }

  /** Returns whether every response was right. */
  async #visit(firstTurn: number, times: number[]): Promise<boolean> {
    let isRight = true;
    const headers = { cookie: '' };
    let turn = firstTurn;
    for (const [path, expected] of listSteps()) {
      turn++;
      const sentAt = performance.now();
      const port = this.#ports[turn % this.#ports.length];
      const request = get({ host: '127.0.0.1', port, path, headers, agent: this.#agent });
      const [response] = (await once(request, 'response')) as [IncomingMessage];
      headers.cookie = response.headers['set-cookie']?.[0]?.split(';')[0] ?? headers.cookie;
      const body = await readPage(response);
      times.push(performance.now() - sentAt);
      if (body === expected) continue;
      if (this.#mustBeRight) {
        throw new Error(`${path} returned '${String(body)}' instead of '${String(expected)}'`);
      }
      isRight = false;
    }
    return isRight;
  }
}

/** Like a browser, it does not wait for the body of a redirect. */
async function readPage(response: IncomingMessage): Promise<string | undefined> {
  if (response.statusCode !== SEE_OTHER) return text(response);
  response.on('error', () => undefined).resume();
  return undefined;
}
