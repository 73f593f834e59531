import { join } from 'node:path';
import QuickLRU from 'quick-lru';
import { LogThrottle } from '../../model/base/log-throttle.ts';
import { incrementCount } from '../../model/base/collections.ts';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import type { Config } from '../../config/config.ts';
import type { SecurityHooks } from '../../security/credentials.ts';
import { toAddressKey } from '../../security/ip-rate-limiter.ts';
import type { LogEvent } from '../../replica/core/inputs-and-effects.ts';
import { AuditFile } from './audit-file.ts';

/**
 * Each category has its own log files. A flood of lines in one category therefore cannot push the lines of
 * another category out of the rotation.
 */
export type AuditCategory = 'administration' | 'logins' | 'refusals' | 'writes' | 'reads';

const BASE_CATEGORIES: readonly AuditCategory[] = ['administration', 'logins', 'refusals'];
const CATEGORIES_BY_LEVEL: Readonly<Record<Config['audit']['level'], readonly AuditCategory[]>> = {
  off: [],
  administration: BASE_CATEGORIES,
  writes: [...BASE_CATEGORIES, 'writes'],
  reads: [...BASE_CATEGORIES, 'writes', 'reads'],
};

/**
 * The rate limit for audit lines in `BASE_CATEGORIES`, per caller and address. Lines over the limit are
 * skipped, and the caller's next line reports how many were skipped.
 */
const BASE_CATEGORY_RATE = { burst: 60, perMs: 1 / 1000 };
const SWEEP_INTERVAL_MS = 60_000;
const REFUSAL_CODES = ['UNAUTHENTICATED', 'FORBIDDEN', 'RATE_LIMITED', 'OVERLOADED'];

/** The action that a client attempted, and its target. An event never contains a stored value or a secret. */
export interface AuditEvent {
  readonly act: string;
  readonly [detail: string]: unknown;
}

interface AuditRecord extends AuditEvent {
  readonly who: string | null;
  readonly id?: string | undefined;
  readonly from: string;
  readonly outcome: string;
}

/** Records the clients' actions at this peer, one JSON line each. */
export class AuditLog {
  /** The number of refusals by error code, at every audit level. A rate needs the zero before the first refusal. */
  readonly refusalCounts = new Map<string, number>(REFUSAL_CODES.map((code) => [code, 0]));
  readonly #files = new Map<AuditCategory, AuditFile>();
  readonly #rateLimits = new QuickLRU<string, { readonly lines: TokenBucket; skipped: number }>({
    maxSize: 16_384,
  });
  readonly #clock: () => number;
  #sweepAt = 0;

  constructor({ audit, dataDir }: Config, { clock, onLog }: SecurityHooks) {
    this.#clock = clock;
    const throttle = new LogThrottle();
    const onLoss = (reason: string): void =>
      onLog({
        level: throttle.level('audit', reason, performance.now()),
        event: 'audit-failed',
        message: `audit log lines were lost: ${reason}`,
      });
    for (const category of CATEGORIES_BY_LEVEL[audit.level]) {
      this.#files.set(category, new AuditFile(join(dataDir, 'audit'), `${category}.ndjson`, audit, onLoss));
    }
  }

  isEnabled(category: AuditCategory): boolean {
    return this.#files.has(category);
  }

  /**
   * @param isForced bypasses the rate limit. Use it only for actions that add a record to the trust store.
   *   Only an administrator, or a peer with a credential, can cause those actions.
   */
  record(category: AuditCategory, line: AuditRecord, isForced = false): void {
    if (category === 'refusals') {
      incrementCount(this.refusalCounts, line.outcome);
    }
    const isRateLimited = BASE_CATEGORIES.includes(category) && !isForced;
    const kept = isRateLimited ? this.#applyRateLimit(category, line) : line;
    if (!kept) return;
    const time = Math.floor(this.#clock());
    this.#files.get(category)?.add(JSON.stringify({ time, ...kept }));
  }

  #applyRateLimit(category: AuditCategory, line: AuditRecord): AuditRecord | undefined {
    const now = performance.now();
    this.#dropIdleRateLimits(now);
    // Each administrative action has its own limit, so that a flood of one cannot hide another.
    const scope = category === 'administration' ? line.act : category;
    const caller = `${scope} ${line.id} ${toAddressKey(line.from)}`;
    const rateLimit = this.#rateLimits.getOrInsertComputed(caller, () => ({
      lines: new TokenBucket(now, BASE_CATEGORY_RATE),
      skipped: 0,
    }));
    if (!rateLimit.lines.trySpend(now)) {
      rateLimit.skipped++;
      return undefined;
    }
    const { skipped } = rateLimit;
    rateLimit.skipped = 0;
    return skipped > 0 ? { ...line, skipped } : line;
  }

  /** A rate limiter that has refilled and has nothing to report is the same as a new one. */
  #dropIdleRateLimits(now: number): void {
    if (now < this.#sweepAt) return;
    this.#sweepAt = now + SWEEP_INTERVAL_MS;
    for (const [caller, { lines, skipped }] of this.#rateLimits) {
      if (skipped === 0 && lines.isFull(now)) this.#rateLimits.delete(caller);
    }
  }

  /** Records peer admissions and failed peer authentications. */
  recordLogEvent({ event, fields = {} }: LogEvent): void {
    const { fingerprint, by, from } = fields;
    const where = { who: null, from: String(from) };
    if (event === 'member-added') {
      const line = { ...where, act: 'admit', subject: fingerprint, by, outcome: 'ok' };
      const isForced = true;
      this.record('administration', line, isForced);
    }
    if (event === 'peer-auth-failed') {
      this.record('refusals', { ...where, act: 'link', outcome: 'PEER_REFUSED' });
    }
  }

  async close(): Promise<void> {
    const files = [...this.#files.values()];
    this.#files.clear();
    await Promise.all(files.map((file) => file.close()));
  }
}
