import {
  type BuildOutput,
  type NextCacheEntry,
  type NextHandlerContext,
  readBuildOutput,
  stampBuild,
} from './build-output.ts';
import {
  type CacheStore,
  type NextCacheOptions,
  type NextCacheSource,
  readNextClock,
  type TagDurations,
} from './cache-store.ts';
import { createStore, isBuilding } from './create-store.ts';

interface ReadContext {
  readonly kind: string;
  readonly tags?: readonly string[];
  /** The tags of the route that reads the data. `revalidatePath` revalidates them. */
  readonly softTags?: readonly string[];
}

interface WriteContext extends Pick<NextCacheEntry, 'cacheControl'> {
  readonly tags?: readonly string[];
}

/** The interface of the Next.js setting `cacheHandler`. */
export interface NextCacheHandler {
  get(key: string, context: ReadContext): Promise<NextCacheEntry | null>;
  set(key: string, value: NextCacheEntry['value'], context: WriteContext): Promise<void>;
  revalidateTag(tags: string | readonly string[], durations?: TagDurations): Promise<void>;
  resetRequestCache(): void;
}

type EntryStore = CacheStore<Omit<NextCacheEntry, 'lastModified'>>;

/** The shortest `revalidate` that Next.js accepts for a page. */
const MIN_REVALIDATE_SECONDS = 1;
/** This date makes Next.js render the page before it responds. */
const EXPIRED_PAGE: NextCacheEntry = { value: null, lastModified: -1 };

/** Pages refer to the scripts of their build. Data and images outlive a deployment, as they do in Next.js. */
const isPage = (kind: string | undefined): boolean => kind !== 'FETCH' && kind !== 'IMAGE';
/** Internal tags, which expire one page. The prefix `\0` separates them from the tags of the application. */
const toStoredPageTag = (pageKey: string): string => `\0stored/${pageKey}`;
const toPrerenderedPageTag = (pageKey: string): string => `\0prerendered/${pageKey}`;

/**
 * Creates the class for the Next.js setting `cacheHandler`, which stores pages, route handlers, and the
 * results of `fetch` and `unstable_cache`.
 *
 * ```js
 * export default createCacheHandler(() => openShared('rumeur.json'));
 * ```
 * @throws `ARGUMENT_INVALID`
 */
export function createCacheHandler(
  source: NextCacheSource,
  options: NextCacheOptions = {},
): new (context: NextHandlerContext) => NextCacheHandler {
  const store: EntryStore = createStore(source, options);
  let build: BuildOutput | undefined;

  return class RumeurCacheHandler implements NextCacheHandler {
    /**
     * Next.js creates a handler for each request. Entries are dated from that moment, so a revalidation
     * during a render also applies to the result of that render.
     */
    readonly #startedAt = readNextClock();
    readonly #context: NextHandlerContext;

    constructor(context: NextHandlerContext) {
      this.#context = context;
      if (isBuilding()) stampBuild(context);
    }

    /** Returns the build to which entries of this kind belong, if any. */
    #findBuild(kind: string | undefined): BuildOutput | undefined {
      if (!isPage(kind)) return undefined;
      // There is no finished build during `next dev` or `next build`.
      if (this.#context.dev || isBuilding()) return undefined;
      build ??= readBuildOutput(this.#context);
      return build;
    }

    async get(key: string, context: ReadContext): Promise<NextCacheEntry | null> {
      const output = this.#findBuild(context.kind);
      if (!output) return readData(store, key, context);
      const page = await readPage(store, output, key, context);
      // After a miss of such a page, Next.js would answer 404 without a render, and store that answer.
      return page ?? (output.wasNotFound(key) ? EXPIRED_PAGE : null);
    }

    async set(key: string, value: NextCacheEntry['value'], context: WriteContext): Promise<void> {
      const { cacheControl, tags = listPageTags(value) } = context;
      const item = { value: { value, cacheControl }, tags, startedAt: this.#startedAt };
      const output = this.#findBuild(value?.kind);
      if (output === undefined) {
        await store.write(key, item);
        return;
      }
      const pageKey = output.id + key;
      const isStored = await store.write(pageKey, item, cacheControl?.expire);
      // `res.revalidate()` replaces a page without revalidating a tag, so a failed write must expire the old page.
      if (!isStored) await store.revalidate([toStoredPageTag(pageKey)]);
      // The prerendered page must not return when its replacement expires.
      const prerendered = await output.pages.get(key, context);
      if (prerendered) await store.revalidate([toPrerenderedPageTag(pageKey)]);
    }

    revalidateTag(tags: string | readonly string[], durations?: TagDurations): Promise<void> {
      return store.revalidate([tags].flat(), durations);
    }

    resetRequestCache(): void {
      // The handler keeps no entries for a request.
    }
  };
}

async function readData(
  store: EntryStore,
  key: string,
  context: ReadContext,
): Promise<NextCacheEntry | null> {
  const { tags = [], softTags = [] } = context;
  const hit = await store.read(key, [...tags, ...softTags]);
  if (hit === undefined) return null;
  // Next.js derives staleness from the age. For permanent data, even a date of 1970 would count as fresh.
  return { ...hit.value, lastModified: hit.isStale ? Number.MIN_SAFE_INTEGER : hit.storedAt };
}

async function readPage(
  store: EntryStore,
  build: BuildOutput,
  key: string,
  context: ReadContext,
): Promise<NextCacheEntry | null> {
  const pageKey = build.id + key;
  const hit = await store.read(pageKey, [toStoredPageTag(pageKey)]);
  if (hit) {
    const page = { ...hit.value, lastModified: hit.storedAt };
    return hit.isStale ? markPageStale(page) : page;
  }
  const prerendered = await build.pages.get(key, context);
  if (prerendered === null) return null;
  const tags = [toPrerenderedPageTag(pageKey), ...listPageTags(prerendered.value)];
  const freshness = await store.check(tags, build.startedAt);
  if (freshness === 'expired') return null;
  return freshness === 'stale' ? markPageStale(prerendered) : prerendered;
}

/** Gives a page a lifetime that has just ended, so that Next.js serves it and renders it again. */
function markPageStale(page: NextCacheEntry): NextCacheEntry {
  const staleAgeMs = MIN_REVALIDATE_SECONDS * 1000 + 1;
  return {
    ...page,
    lastModified: Math.min(page.lastModified, readNextClock() - staleAgeMs),
    cacheControl: { ...page.cacheControl, revalidate: MIN_REVALIDATE_SECONDS },
  };
}

function listPageTags(page: NextCacheEntry['value']): string[] {
  const header = page?.headers?.['x-next-cache-tags'];
  return typeof header === 'string' ? header.split(',') : [];
}
