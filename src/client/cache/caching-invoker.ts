/**
 * The client-side cache. It serves plain reads of one key from memory. Three rules keep it correct:
 *
 * 1. A feed of keys invalidates what other clients change. Without a live feed, the cache is empty.
 * 2. A read that fills the cache carries the cursor of that feed. If the peer is behind that cursor, its reply is
 *    not stored, because the feed may already have reported a newer write.
 * 3. Any other call or stream that may change a key, or show a newer state of it, invalidates that key. The client
 *    therefore reads its own writes, and no read returns an older value than an earlier read did. A scan
 *    invalidates only the keys that it returns.
 */
import { waitAtMost } from '../../plumbing/async/abort.ts';
import { type FeedFollower, followFeed, isTemporaryFailure } from '../follow-feed.ts';
import type { CallContext, Invoker, StreamSource } from '../../contract/invoker.ts';
import { andThen, type MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../contract/operation.ts';
import type {
  ArgsOf,
  ItemOf,
  OperationName,
  ReplyOf,
  StreamName,
} from '../../contract/operations/operation-map.ts';
import { getItemKey, OPERATION_TABLE } from '../../contract/operations/operation-table.ts';
import type { CacheStats } from '../../contract/types/cache.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { isRecord } from '../../model/base/is-json.ts';
import type { CallGuard } from '../call-guard.ts';
import { getBucketOption, getTextOption, listCallKeys } from '../../contract/operations/call-keys.ts';
import type { ParsedCacheRule } from './cache-rules.ts';
import { type CachedRow, PrefixCache } from './prefix-cache.ts';

const NOT_FOUND = { found: false, value: null };

export interface CacheSettings {
  readonly cache: readonly ParsedCacheRule[];
  readonly timeoutMs: number;
  readonly onWarning: (warning: RumeurError) => void;
}

export class CachingInvoker implements Invoker {
  readonly #base: Invoker;
  readonly #caches: readonly PrefixCache[];
  readonly #onWarning: CacheSettings['onWarning'];
  readonly #closed = new AbortController();
  #isOpening = true;

  private constructor(base: Invoker, { cache, onWarning }: CacheSettings) {
    this.#base = base;
    this.#caches = cache.map((rule) => new PrefixCache(rule));
    this.#onWarning = onWarning;
  }

  /**
   * Waits until each feed has started. A cache whose bucket is temporarily unavailable starts later.
   * @param guard opens the feeds at `base`
   * @throws `FORBIDDEN`, `BUCKET_UNKNOWN`, `UNSUPPORTED_BY_POLICY`; `base` is then closed
   */
  static async open(base: Invoker, guard: CallGuard, settings: CacheSettings): Promise<Invoker> {
    const invoker = new CachingInvoker(base, settings);
    const starts = invoker.#caches.map((cache) =>
      waitAtMost(invoker.#startFeed(cache, guard), settings.timeoutMs),
    );
    const refusal = (await Promise.all(starts)).find(Boolean);
    invoker.#isOpening = false;
    if (!refusal) return invoker;
    await invoker.close();
    throw refusal;
  }

  /** Resolves after the first attempt, with its error if no retry can cure it. */
  #startFeed(cache: PrefixCache, guard: CallGuard): Promise<RumeurError | undefined> {
    const { bucket, prefix } = cache.rule;
    return new Promise((resolve) => {
      const follower: FeedFollower<ItemOf<'watch', 'stored'>> = {
        open: (options) =>
          guard.stream('watch', [], options, (item) => item, {
            bucket,
            prefix,
            since: 'now',
            purpose: 'cache',
          }),
        onPage({ changes, liveCursor }) {
          for (const { key } of changes) cache.invalidate(key);
          cache.setCursor(liveCursor);
          resolve(undefined);
        },
        onDisconnect() {
          cache.setCursor(undefined);
          resolve(undefined);
        },
        onFailure: (error) => {
          cache.setCursor(undefined);
          // The client outlives a bucket that an operator deletes and creates again.
          const mayBeRecreated = error.code === 'BUCKET_UNKNOWN' && !this.#isOpening;
          if (!mayBeRecreated && !isTemporaryFailure(error)) throw error;
          resolve(undefined);
        },
      };
      followFeed(follower, this.#closed.signal).catch((thrown: unknown) => {
        const { code, message, hint } = toRumeurError(thrown);
        const summary = `cannot cache the prefix '${prefix}' of bucket '${bucket}'`;
        const error = new RumeurError(code, `${summary}: ${message}`, { hint, cause: thrown });
        if (this.#isOpening) resolve(error);
        else this.#onWarning(error);
      });
    });
  }

  get limits(): Invoker['limits'] {
    return this.#base.limits;
  }

  readonly cacheStats = (): CacheStats[] => this.#caches.map((cache) => cache.getStats());

  call<N extends OperationName>(
    name: N,
    args: ArgsOf<N>,
    options: unknown,
    context?: CallContext,
  ): MaybePromise<ReplyOf<N, 'stored'>>;
  call(
    name: OperationName,
    args: ArgsOf<OperationName>,
    options: unknown,
    context?: CallContext,
  ): MaybePromise<Reply> {
    const [key] = args;
    if (typeof key !== 'string' || !isPlainRead(name, options) || context?.session) {
      return this.#bypass(name, args, options, context);
    }
    const bucket = getBucketOption(options);
    const cache = this.#caches.find(({ rule }) => rule.bucket === bucket && key.startsWith(rule.prefix));
    if (!cache) return this.#bypass(name, args, options, context);
    const hit = cache.lookUp(key);
    if (hit !== undefined) return toReply(name, hit);
    if (cache.cursor === undefined) return this.#bypass(name, args, options, context);
    const filled = cache.fill(key, () => this.#readAtCursor(cache, key, context));
    return andThen(filled, (row) => toReply(name, row));
  }

  async #readAtCursor(cache: PrefixCache, key: string, context: CallContext | undefined): Promise<CachedRow> {
    const { bucket, prefix } = cache.rule;
    const reply = await this.#base.call(
      'entry',
      [key],
      { bucket, prefix, since: cache.cursor, purpose: 'cache' },
      context,
    );
    if (reply.isBehind) cache.invalidate(key);
    return reply.value;
  }

  #bypass(
    name: OperationName,
    args: ArgsOf<OperationName>,
    options: unknown,
    context?: CallContext,
  ): MaybePromise<Reply> {
    const { subject, isWrite } = OPERATION_TABLE[name];
    if (subject === 'range' && !isWrite) {
      const scanned: MaybePromise<Reply> = this.#base.call(name, args, options, context);
      return andThen(scanned, (page) => {
        // A count returns no keys.
        if (Array.isArray(page.value)) this.#invalidateRows(getBucketOption(options), page.value);
        return page;
      });
    }
    const invalidations = this.#listInvalidations(name, args[0], options);
    if (invalidations.length === 0) return this.#base.call(name, args, options, context);
    const invalidate = (): void => invalidations.forEach((run) => run());
    // Invalidate before the call, so that later reads wait for it. Invalidate afterwards too, because a
    // concurrent read may have cached the old value.
    invalidate();
    return Promise.resolve(this.#base.call(name, args, options, context)).finally(invalidate);
  }

  #invalidateRows(bucket: string, rows: readonly unknown[]): void {
    for (const cache of this.#listCaches(bucket)) {
      for (const row of rows) cache.invalidate(getItemKey(row));
    }
  }

  #listInvalidations(name: OperationName, argument: unknown, options: unknown): (() => void)[] {
    const { subject } = OPERATION_TABLE[name];
    if (subject === 'range' || subject === 'prefix') {
      const prefix = getTextOption(options, 'prefix') ?? '';
      return this.#listCaches(getBucketOption(options)).map((cache) => () => cache.invalidatePrefix(prefix));
    }
    if (name === 'deleteBucket') return this.#caches.map((cache) => () => cache.invalidatePrefix(''));
    const invalidations: (() => void)[] = [];
    for (const bucketAndKey of listCallKeys(name, argument, options)) {
      const space = bucketAndKey.indexOf(' ');
      const key = bucketAndKey.slice(space + 1);
      for (const cache of this.#listCaches(bucketAndKey.slice(0, space))) {
        if (key.startsWith(cache.rule.prefix)) invalidations.push(() => cache.invalidate(key));
      }
    }
    return invalidations;
  }

  #listCaches(bucket: string): PrefixCache[] {
    return this.#caches.filter(({ rule }) => stripBucketId(rule.bucket) === stripBucketId(bucket));
  }

  stream(name: StreamName, args: ArgsOf<StreamName>, options: unknown, sessionToken?: string): StreamSource {
    const source = this.#base.stream(name, args, options, sessionToken);
    const caches = name === 'watch' ? this.#listCaches(getBucketOption(options)) : [];
    if (caches.length === 0) return source;
    return {
      started: Promise.resolve(source.started),
      // The application may read a key as soon as its own watch reports a change.
      async next() {
        const result = await source.next();
        const key = result.done ? undefined : result.value['key'];
        if (typeof key === 'string') caches.forEach((cache) => cache.invalidate(key));
        return result;
      },
      return: () => source.return(),
      end: () => source.end(),
    };
  }

  close(pendingCalls?: Promise<void>): Promise<void> {
    this.#closed.abort();
    for (const cache of this.#caches) cache.setCursor(undefined);
    return this.#base.close(pendingCalls);
  }
}

/** A call may name a bucket as `<name>@<id>`. */
const stripBucketId = (bucket: string): string =>
  bucket.includes('@') ? bucket.slice(0, bucket.indexOf('@')) : bucket;

/** The peer must validate every option except `bucket`. */
function isPlainRead(name: OperationName, options: unknown): boolean {
  if (name !== 'get' && name !== 'entry' && name !== 'has') return false;
  if (options === undefined) return true;
  if (!isRecord(options)) return false;
  return Object.entries(options).every(([option, value]) => option === 'bucket' && typeof value === 'string');
}

/** The facade copies the row and decodes its value for each caller, so only the tags need a copy here. */
function toReply(name: OperationName, row: CachedRow): Reply {
  if (name === 'has') return { value: Boolean(row) };
  if (!row) return NOT_FOUND;
  if (name === 'get') return { found: true, value: row.value };
  return { found: true, value: row.tags ? { ...row, tags: [...row.tags] } : row };
}
