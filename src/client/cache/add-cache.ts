import type { Invoker } from '../../contract/invoker.js';
import { CallGuard } from '../call-guard.js';
import { Lifetime } from '../lifetime.js';
import type { CacheSettings } from './caching-invoker.js';

/** Loads the code of the cache only for a client that has one. @throws the errors of `CachingInvoker.open` */
export async function addCache(base: Invoker, settings: CacheSettings): Promise<Invoker> {
  if (settings.cache.length === 0) return base;
  const { CachingInvoker } = await import('./caching-invoker.js');
  return CachingInvoker.open(base, new CallGuard(base, new Lifetime()), settings);
}
