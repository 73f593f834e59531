import QuickLRU from 'quick-lru';
import type { Config } from '../../config/config.js';
import { RumeurError } from '../../model/base/errors.js';
import type { FairShare } from '../../model/base/fair-share.js';
import type { TokenBucket } from '../../model/base/token-bucket.js';
import type { Engine } from '../../runtime/engine.js';
import type { ReaderProvider } from '../kv/reads/reader-provider.js';
import { measureEntries } from '../kv/reads/rows.js';
import { ANONYMOUS_CALLER, createRateBucket, type QuotaSection } from './caller-quota.js';
import { isSubject } from './end-user-rules.js';

const MAX_REWRITING_CALLERS = 16_384;

function findSection(callerId: string): QuotaSection {
  if (isSubject(callerId)) return 'subject';
  return callerId === ANONYMOUS_CALLER ? 'anonymous' : 'token';
}

/**
 * Applies a caller's `bytesPerSecond` to the stored values that its small calls write again. `CallerQuota` cannot
 * do that, because only a holder of the bucket knows the size of a value.
 */
export class RewriteLimiter {
  readonly #engine: Engine;
  readonly #reads: ReaderProvider;
  readonly #limits: Config['limits'];
  readonly #pendingBytes: FairShare;
  /** The map keeps up to twice its `maxSize`. */
  readonly #budgets = new QuickLRU<string, TokenBucket>({ maxSize: MAX_REWRITING_CALLERS / 2 });

  /** @param pendingBytes the writes of subjects that the store may not show yet */
  constructor(engine: Engine, reads: ReaderProvider, { limits }: Config, pendingBytes: FairShare) {
    this.#engine = engine;
    this.#reads = reads;
    this.#limits = limits;
    this.#pendingBytes = pendingBytes;
  }

  /** Call it before a write that copies the current value of a key. @throws `RATE_LIMITED` */
  charge(callerId: string | undefined, bucketName: string, key: string): void {
    if (callerId === undefined) return;
    const bucket = this.#engine.bucket(bucketName);
    // Such a bucket writes only the members that change.
    if (bucket.policy.storesSetMembers) return;
    const section = findSection(callerId);
    const { bytesPerSecond } = this.#limits[section];
    const budget = this.#budgets.get(callerId) ?? createRateBucket(bytesPerSecond);
    this.#budgets.set(callerId, budget);
    const now = performance.now();
    if (budget.readyAt(now) > now) {
      const message = `the caller reached limits.${section}.bytesPerSecond, which is ${bytesPerSecond}`;
      throw new RumeurError('RATE_LIMITED', message, {
        hint: 'this call writes the whole value again: make fewer such calls, or keep the value smaller',
      });
    }
    const storedBytes = measureEntries(this.#reads.reader.cell(bucket, key));
    budget.spend(now, storedBytes + this.#pendingBytes.getUsage(callerId));
  }
}
