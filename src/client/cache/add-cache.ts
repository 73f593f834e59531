import type { Invoker } from '../../contract/invoker.js';
import { CallGuard } from '../call-guard.js';
import { Lifetime } from '../lifetime.js';
import { type CacheSettings, CachingInvoker } from './caching-invoker.js';

/** Returns `base` for a client without a cache. @throws the errors of `CachingInvoker.open` */
export async function addCache(base: Invoker, settings: CacheSettings): Promise<Invoker> {
  if (settings.cache.length === 0) return base;
  return CachingInvoker.open(base, new CallGuard(base, new Lifetime()), settings);
}
