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
export type Kind = 'administration' | 'logins' | 'refusals' | 'writes' | 'reads';

const LEAST: readonly Kind[] = ['administration', 'logins', 'refusals'];
const KEPT: Readonly<Record<Config['audit']['level'], readonly Kind[]>> = {
  off: [],
  administration: LEAST,
  writes: [...LEAST, 'writes'],
  reads: [...LEAST, 'writes', 'reads'],
};

/** Lines of one caller at one address, of what costs him nothing. Further ones are counted in his next. */
const CHEAP_LINES = { burst: 60, perMs: 1 / 1000 };

/** What was done, and to what. Never a value, nor a secret. */
export interface Deed {
  readonly act: string;
  readonly [detail: string]: unknown;
}

interface Line extends Deed {
  readonly who: string | null;
  readonly id?: string | undefined;
  readonly from: string;
  readonly outcome: string;
}

/** Who has done what at this peer, and from where: a line of JSON for each act. */
export class Audit {
  readonly #files = new Map<Kind, AuditFile>();
  readonly #shares = new LruMap<string, { readonly lines: TokenBucket; skipped: number }>(16_384);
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
    for (const kind of KEPT[audit.level])
      this.#files.set(kind, new AuditFile(join(dataDir, 'audit'), `${kind}.ndjson`, audit, onLoss));
  }

  keeps(kind: Kind): boolean {
    return this.#files.has(kind);
  }

  /** @param isForced skips the rate limit. Only for actions that add a record to the trust store, which is bounded. */
  record(kind: Kind, line: Line, isForced = false): void {
    const kept = LEAST.includes(kind) && !isForced ? this.#withinShare(kind, line) : line;
    if (kept) this.#files.get(kind)?.add(JSON.stringify({ time: Math.floor(this.#clock()), ...kept }));
  }

  #withinShare(kind: Kind, line: Line): Line | undefined {
    const [now, caller] = [
      performance.now(),
      `${kind === 'administration' ? line.act : kind} ${line.id} ${toAddressKey(line.from)}`,
    ];
    const share = this.#shares.get(caller) ?? { lines: new TokenBucket(now, CHEAP_LINES), skipped: 0 };
    this.#shares.set(caller, share);
    const skipped = share.skipped++;
    if (share.lines.readyAt(now) > now) return undefined;
    share.lines.spend(now, 1);
    share.skipped = 0;
    return skipped > 0 ? { ...line, skipped } : line;
  }

  /** Of what happens between peers, who came in and who failed to. */
  noted({ event, fields = {} }: LogEvent): void {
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
