import { setTimeout as sleep } from 'node:timers/promises';
import { createRandom } from '../../tools/seeds.ts';
import { addItem, type Cart, COUPON_LIMIT } from './app-protocol.ts';
import type { Audience } from './audience.ts';
import { Browser } from './browser.ts';
import type { ProblemKind, Recorder } from './recorder.ts';
import type { Pace } from './testbed.ts';

const PUBLISHERS = 4;
/** The shoppers take these habits in turn. */
const HABITS = [
  { itemsPerVisit: 1, viewsPerItem: 2 },
  { itemsPerVisit: 5, viewsPerItem: 2 },
  { itemsPerVisit: Infinity, viewsPerItem: 2 },
  // A restarted peer must serve a cart that was last saved while it was down.
  { itemsPerVisit: Infinity, viewsPerItem: 20 },
];
type Habit = (typeof HABITS)[number];
/** After slow responses, a shopper skips pauses to make up for at most this time. */
const MAX_BACKLOG_MS = 1000;
const RETRY_MS = 100;
/** The shoppers arrive one by one, because the first requests of a process are slow. */
const MEAN_ARRIVAL_MS = 750;

type ShopRequest = [method: string, path: string, expected: Cart];

/** Sends requests through nginx until `stop`. Shoppers fill carts, and publishers cause broadcasts. */
export class Users {
  readonly #pace: Pace;
  readonly #recorder: Recorder;
  readonly #loops: Promise<void>[] = [];
  readonly #random = createRandom();
  #lastBroadcastId = 0;
  #isStopped = false;

  constructor(url: string, ca: string, pace: Pace, audience: Audience, recorder: Recorder) {
    this.#pace = pace;
    this.#recorder = recorder;
    const addUser = (name: string, act: (browser: Browser) => Promise<void>): void => {
      const browser = new Browser(name, url, ca, recorder);
      this.#loops.push(act(browser).finally(() => browser.close()));
    };
    for (let i = 0; i < pace.shoppers; i++) {
      addUser(`shopper${i}`, (browser) => this.#shop(browser, HABITS[i % HABITS.length] as Habit));
    }
    for (let i = 0; i < PUBLISHERS; i++) {
      addUser(`publisher${i}`, (browser) => this.#publish(browser, audience));
    }
    addUser('collector', (browser) => this.#collectCoupons(browser));
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#loops);
  }

  #vary(meanMs: number): number {
    return 2 * meanMs * this.#random.float();
  }

  async #shop(browser: Browser, habit: Habit): Promise<void> {
    await sleep(this.#vary(MEAN_ARRIVAL_MS));
    let dueAt = performance.now();
    for (;;) {
      for (const request of planVisit(browser.user, habit)) {
        if (this.#isStopped) return;
        const [method] = request;
        const startedAt = performance.now();
        const isRight = await this.#sendAndCheck(browser, request);
        // A killed peer may have sent the logout to only one other, where the repeat finds no session to end.
        if (method === 'DELETE' && this.#recorder.wasInFlightAtKill(startedAt)) break;
        dueAt = Math.max(dueAt, performance.now() - MAX_BACKLOG_MS) + this.#vary(this.#pace.shopperMs);
        // Like a redirect, the next request follows a write at once.
        if (method === 'GET') await sleep(Math.max(0, dueAt - performance.now()));
        if (!isRight) break;
      }
    }
  }

  /** Repeats a failed request, so that only one cart is right afterwards. */
  async #sendAndCheck(browser: Browser, [method, path, expected]: ShopRequest): Promise<boolean> {
    let reply = await browser.send(method, path);
    while (!reply) {
      if (this.#isStopped) return false;
      await sleep(RETRY_MS);
      reply = await browser.send(method, path);
    }
    this.#recorder.checkedCarts++;
    const { body, appName } = reply;
    const expectedBody = JSON.stringify(expected);
    if (body === expectedBody) return true;
    const detail = `${method} ${path} at ${appName} returned ${body} instead of ${expectedBody}`;
    this.#recorder.addProblem(classifyMismatch(expected, body), detail);
    return false;
  }

  async #publish(browser: Browser, audience: Audience): Promise<void> {
    while (!this.#isStopped) {
      this.#lastBroadcastId++;
      const id = this.#lastBroadcastId;
      const sentAt = performance.now();
      const reply = await browser.send('PUT', `/news/${id}`);
      if (reply) audience.expect({ id, sentAt, confirmedAt: performance.now(), sender: reply.appName });
      await sleep(this.#vary(this.#pace.publisherMs));
    }
  }

  /** Uses up a rate limit. Every process must then refuse this user, also a restarted or a new one. */
  async #collectCoupons(browser: Browser): Promise<void> {
    const { limit } = COUPON_LIMIT;
    let admitted = 0;
    for (let count = 1; !this.#isStopped; count++) {
      const reply = await browser.send('GET', '/coupon', [200, 429]);
      const isTooStrict = reply?.status === 429 && count <= limit;
      if (reply?.status === 200) admitted++;
      const isTooLax = reply?.status === 200 && admitted > limit;
      if (isTooStrict || isTooLax) {
        this.#recorder.addProblem(
          'wrong rate limits',
          `request ${count} got ${reply.status} from ${reply.appName}`,
        );
      }
      if (count >= limit) await sleep(this.#pace.publisherMs);
    }
  }
}

function* planVisit(user: string, { itemsPerVisit, viewsPerItem }: Habit): Generator<ShopRequest> {
  let items: number[] = [];
  yield ['PUT', '/session', { user, items }];
  yield ['GET', '/cart', { user, items }];
  for (let item = 1; item <= itemsPerVisit; item++) {
    items = addItem(items, item);
    yield ['PUT', `/cart/${item}`, { user, items }];
    for (let i = 0; i < viewsPerItem; i++) yield ['GET', '/cart', { user, items }];
  }
  yield ['DELETE', '/session', {}];
  for (let i = 0; i < viewsPerItem; i++) yield ['GET', '/cart', {}];
}

function classifyMismatch(expected: Cart, body: string): ProblemKind {
  if (expected.user === undefined) return 'undone logouts';
  return body === '{}' ? 'lost logins' : 'wrong carts';
}
