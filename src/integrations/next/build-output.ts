/**
 * Reads the output of `next build`. Next.js offers a custom handler neither the identity of the build nor its
 * prerendered pages, so this module is the only one that depends on internals of Next.js.
 */
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, resolve } from 'node:path';
import { invalidArgument } from '../../model/base/errors.ts';
import { readNextClock } from './cache-store.ts';

/** The part of the constructor argument of a handler that Rumeur reads. */
export interface NextHandlerContext {
  readonly serverDistDir: string;
  readonly dev?: boolean;
}

/** A page, a route, an image or fetched data. The value `null` is a page that was not found. */
export interface NextCacheEntry {
  readonly value: { readonly kind: string; readonly headers?: Readonly<Record<string, unknown>> } | null;
  readonly lastModified: number;
  /** The durations are in seconds. */
  readonly cacheControl?:
    { readonly revalidate: number | false; readonly expire?: number | undefined } | undefined;
}

interface PageReader {
  get(key: string, context: object): Promise<NextCacheEntry | null>;
}

export interface BuildOutput {
  /** Differs between two builds, even if their Next.js build ids are equal. */
  readonly id: string;
  /** The wall-clock time at which prerendering started. */
  readonly startedAt: number;
  readonly pages: PageReader;
  /** Whether the page with this cache key returned `notFound` during the build. */
  wasNotFound(key: string): boolean;
}

/** The handler relies on Next.js using the `cacheControl` of a stored entry. */
const MIN_NEXT_VERSION = '16.5';
const FILE_CACHE_MODULE = 'next/dist/server/lib/incremental-cache/file-system-cache.js';
const PAGE_PATH_MODULE = 'next/dist/shared/lib/page-path/normalize-page-path.js';
/** A cache key starts with the kind and the hash of the page's route, and ends with its path. */
const ROUTE_PART = /^\/route-cache\/.*?\$/;

/** Standalone output includes all files in `pages`. */
const getStampPath = (serverDistDir: string): string => join(serverDistDir, 'pages', 'rumeur-build-time.txt');

/** Loads a module of the Next.js that the application uses. */
const loadFromApp = (serverDistDir: string, name: string): unknown =>
  createRequire(resolve(serverDistDir))(name);

/**
 * Records the start of prerendering in the build. File times would not do: a copy of the build would look
 * newer than the revalidations of its pages.
 * @throws `ARGUMENT_INVALID` if Next.js is too old
 */
export function stampBuild({ serverDistDir }: NextHandlerContext): void {
  const { version } = loadFromApp(serverDistDir, 'next/package.json') as { version: string };
  const isTooOld = version.localeCompare(MIN_NEXT_VERSION, 'en', { numeric: true }) < 0;
  if (isTooOld) {
    throw invalidArgument(
      `rumeur/next does not support Next.js ${version}`,
      `upgrade to Next.js ${MIN_NEXT_VERSION} or later`,
    );
  }
  const path = getStampPath(serverDistDir);
  if (existsSync(path)) return;
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, String(Math.floor(readNextClock())));
}

export function readBuildOutput(context: NextHandlerContext): BuildOutput {
  const { serverDistDir } = context;
  const idPath = join(serverDistDir, '..', 'BUILD_ID');
  const stampPath = getStampPath(serverDistDir);
  // A build that prerenders nothing has no stamp.
  const startedAt = existsSync(stampPath)
    ? Number(readFileSync(stampPath, 'utf8'))
    : statSync(idPath).mtimeMs;
  const { default: FileCache } = loadFromApp(serverDistDir, FILE_CACHE_MODULE) as {
    default: new (context: object) => PageReader;
  };
  const notFoundPaths = readNotFoundPaths(serverDistDir);
  return {
    id: `${readFileSync(idPath, 'utf8')}/${startedAt}`,
    startedAt,
    pages: new FileCache({ ...context, flushToDisk: false }),
    wasNotFound: (key) => notFoundPaths.has(key.replace(ROUTE_PART, '')),
  };
}

function readNotFoundPaths(serverDistDir: string): Set<string> {
  const manifest = readFileSync(join(serverDistDir, '..', 'prerender-manifest.json'), 'utf8');
  const { notFoundRoutes } = JSON.parse(manifest) as { notFoundRoutes: string[] };
  const { normalizePagePath } = loadFromApp(serverDistDir, PAGE_PATH_MODULE) as {
    normalizePagePath: (path: string) => string;
  };
  return new Set(notFoundRoutes.map(normalizePagePath));
}
