import type { Invoker } from '../../contract/invoker.ts';
import { CallGuard } from '../call-guard.ts';
import { Lifetime } from '../lifetime.ts';
import { type CacheSettings, CachingInvoker } from './caching-invoker.ts';

/** Returns `base` for a client without a cache. @throws the errors of `CachingInvoker.open` */
export async function addCache(base: Invoker, settings: CacheSettings): Promise<Invoker> {
  if (settings.cache.length === 0) return base;
  return CachingInvoker.open(base, new CallGuard(base, new Lifetime()), settings);
}
