import { tmpdir } from 'node:os';
import { join } from 'node:path';

/**
 * The environment for a child process that imports the sources. With Node.js's compile cache, it starts in less than
 * half the time. A process adds to the cache when it exits, unless a signal kills it.
 */
export const COMPILE_CACHE_ENV = { NODE_COMPILE_CACHE: join(tmpdir(), 'node-compile-cache') };
