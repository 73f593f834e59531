import { join } from 'node:path';
import { TokenBucket } from '../../model/base/token-bucket.js';
import { LruMap } from '../../model/base/lru-map.js';
import type { Config } from '../../config/config.js';
import type { SecurityHooks } from '../../security/credentials.js';
import { toAddressKey } from '../../security/ip-rate-limiter.js';
import { LogThrottle } from '../../replica/core/rate-limits.js';
import type { LogEvent } from '../../replica/core/inputs-and-effects.js';
import { AuditFile } from './audit-file.js';

/** Each has files of its own: no flood of one rotates another away. */
export type AuditCategory = 'administration' | 'logins' | 'refusals' | 'writes' | 'reads';

const BASE_CATEGORIES: readonly AuditCategory[] = ['administration', 'logins', 'refusals'];
const CATEGORIES_BY_LEVEL: Readonly<Record<Config['audit']['level'], readonly AuditCategory[]>> = {
  off: [],
  administration: BASE_CATEGORIES,
  writes: [...BASE_CATEGORIES, 'writes'],
  reads: [...BASE_CATEGORIES, 'writes', 'reads'],
};

/** Lines of one caller at one address, of what costs him nothing. Further ones are counted in his next. */
const BASE_CATEGORY_RATE = { burst: 60, perMs: 1 / 1000 };

/** An action and its target. It never contains a value or a secret. */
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
  readonly #files = new Map<AuditCategory, AuditFile>();
  readonly #rateLimits = new LruMap<string, { readonly lines: TokenBucket; skipped: number }>(16_384);
  readonly #clock: () => number;

  constructor({ audit, dataDir }: Config, { clock, onLog }: SecurityHooks) {
    this.#clock = clock;
    const complaints = new LogThrottle();
    const onLoss = (why: string): void =>
      onLog({
        level: complaints.level('audit', why, performance.now()),
        event: 'audit-failed',
        message: `lines of the audit log are lost: ${why}`,
      });
    for (const kind of CATEGORIES_BY_LEVEL[audit.level])
      this.#files.set(kind, new AuditFile(join(dataDir, 'audit'), `${kind}.ndjson`, audit, onLoss));
  }

  isEnabled(kind: AuditCategory): boolean {
    return this.#files.has(kind);
  }

  /** @param isForced skips the rate limit. Only for actions that add a record to the trust store, which is bounded. */
  record(kind: AuditCategory, line: AuditRecord, isForced = false): void {
    const kept = BASE_CATEGORIES.includes(kind) && !isForced ? this.#applyRateLimit(kind, line) : line;
    if (kept) this.#files.get(kind)?.add(JSON.stringify({ time: Math.floor(this.#clock()), ...kept }));
  }

  #applyRateLimit(kind: AuditCategory, line: AuditRecord): AuditRecord | undefined {
    const [now, caller] = [
      performance.now(),
      `${kind === 'administration' ? line.act : kind} ${line.id} ${toAddressKey(line.from)}`,
    ];
    const share = this.#rateLimits.get(caller) ?? {
      lines: new TokenBucket(now, BASE_CATEGORY_RATE),
      skipped: 0,
    };
    this.#rateLimits.set(caller, share);
    const skipped = share.skipped++;
    if (share.lines.readyAt(now) > now) return undefined;
    share.lines.spend(now, 1);
    share.skipped = 0;
    return skipped > 0 ? { ...line, skipped } : line;
  }

  /** Of what happens between peers, who came in and who failed to. */
  recordLogEvent({ event, fields = {} }: LogEvent): void {
    const { fingerprint, by, from } = fields;
    const where = { who: null, from: String(from) };
    if (event === 'member-added')
      this.record(
        'administration',
        { ...where, act: 'admit', subject: fingerprint, by, outcome: 'ok' },
        true,
      );
    if (event === 'peer-auth-failed')
      this.record('refusals', { ...where, act: 'link', outcome: 'PEER_REFUSED' });
  }

  async close(): Promise<void> {
    const files = [...this.#files.values()];
    this.#files.clear();
    await Promise.all(files.map((file) => file.close()));
  }
}
