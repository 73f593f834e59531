/**
 * Derives the key prefix of a rate limiter.
 *
 * Each process must derive the same prefix for the same limiter, also across a deploy. The frameworks give a store
 * no name, so the default consists of the limit, the window, and the limiter's position among those with these
 * settings in its database and bucket.
 */
import QuickLRU from 'quick-lru';
import { getDatabaseIdentity } from '../../contract/database-identity.ts';
import type { StoreBucket } from './store-bucket.ts';

/** For each database. QuickLRU keeps up to twice this number. The positions of forgotten settings start again. */
const MAX_LIMITER_SETTINGS = 1000;

/** What distinguishes a limiter from the others of its bucket. */
export interface LimiterTraits {
  /** The result of `findCallSite`. */
  readonly site: string;
  readonly limit: unknown;
  readonly windowMs: unknown;
}

/** The limiters of one bucket with equal settings. */
interface EqualLimiters {
  count: number;
  readonly firstBySite: Map<string, LimiterPrefix>;
}

const limitersByDatabase = new WeakMap<object, QuickLRU<string, EqualLimiters>>();

/** Returns the position in the application's code that is calling `callee`. */
export function findCallSite(callee: NewableFunction | CallableFunction): string {
  const trace: { stack?: unknown } = {};
  Error.captureStackTrace(trace, callee);
  const [, caller = ''] = String(trace.stack).split('\n', 2);
  return caller;
}

export class LimiterPrefix {
  #text: string;
  #isInUse = false;

  /** @param chosen the option `prefix` */
  constructor(bucket: StoreBucket<number>, chosen: string | undefined, traits: LimiterTraits) {
    // A setting that is a function appears as 0.
    const numbers = [traits.limit, traits.windowMs].map((value) => (typeof value === 'number' ? value : 0));
    const stem = `rate-limit:${numbers.join('/')}`;
    this.#text = chosen ?? `${stem}:`;
    if (chosen !== undefined) return;
    // The calls of the limiter queue behind this one, and report a database that fails to open.
    const registered = bucket.call((opened) => Promise.try(() => this.#register(opened, stem, traits.site)));
    registered.catch(() => undefined);
  }

  /** It is final once the database has opened. */
  get text(): string {
    return this.#text;
  }

  /** Returns the prefix for a call. */
  use(): string {
    this.#isInUse = true;
    return this.#text;
  }

  #register(bucket: { readonly name: string }, stem: string, site: string): void {
    const limiters = limitersByDatabase.getOrInsertComputed(
      getDatabaseIdentity(bucket),
      () => new QuickLRU({ maxSize: MAX_LIMITER_SETTINGS }),
    );
    const equals = limiters.getOrInsertComputed(`${bucket.name} ${stem}`, () => ({
      count: 0,
      firstBySite: new Map(),
    }));
    const first = equals.firstBySite.getOrInsert(site, this);
    // A handler that creates its limiter for each request would otherwise count from zero each time.
    if (first.#isInUse) {
      this.#text = first.#text;
      return;
    }
    equals.count++;
    if (equals.count > 1) this.#text = `${stem}/${equals.count}:`;
  }
}
