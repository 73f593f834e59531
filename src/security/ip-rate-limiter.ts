import ip from 'ipaddr.js';
import { Allowance } from '../model/base/token-bucket.js';
import { RecentMap } from '../model/base/lru-map.js';
import type { Config } from '../config/config.js';
import type { TableRegistry } from '../model/base/table-registry.js';

/** A connection that would have to wait longer is closed instead, milliseconds. */
const LONGEST_WAIT_MS = 2_000;
/** Failures put an address off further, but not without end: it is over soon after they are. */
const [SHUT_MS, DEEPEST_MS] = [2_500, 5_000];

/** Who is counted as one: an address of IPv4, or the /64 that every machine of IPv6 has for itself. */
export function quarterOf(address: string): string {
  if (!address.includes(':') || !ip.isValid(address)) return address;
  const parsed = ip.process(address);
  return 'parts' in parsed
    ? parsed.parts
        .slice(0, 4)
        .map((part) => part.toString(16))
        .join(':')
    : parsed.toString();
}

interface Account {
  readonly connects: Allowance;
  readonly failures: Allowance;
}

const MAX_ACCOUNTS = 32_768;

type Limits = Pick<Config['limits'], 'connectionsPerAddress' | 'connectsPerSecond' | 'failuresPerSecond'>;

/** What each address may cost before anybody knows who is there. Nothing is counted for all together: nobody waits for another's failures. */
export class Manners {
  readonly #limits: Limits;
  readonly #accounts = new RecentMap<string, Account>(MAX_ACCOUNTS / 2);
  readonly #open = new Map<string, number>();

  constructor(limits: Limits) {
    this.#limits = limits;
  }

  registerTables(tables: TableRegistry): void {
    tables.register('client_addresses', MAX_ACCOUNTS, () => this.#accounts.size);
  }

  /** A connection has come. @returns how long it is left unread, in milliseconds, and `left` follows; `undefined`: it is closed */
  came(address: string, now = performance.now()): number | undefined {
    const quarter = quarterOf(address);
    const open = this.#open.get(quarter) ?? 0;
    const { connects, failures } = this.#accountOf(quarter, now);
    const waitMs = Math.max(connects.readyAt(now), failures.readyAt(now)) - now;
    if (open >= this.#limits.connectionsPerAddress || waitMs > LONGEST_WAIT_MS) return undefined;
    connects.spend(now, 1);
    this.#open.set(quarter, open + 1);
    return waitMs;
  }

  left(address: string): void {
    const quarter = quarterOf(address);
    const open = (this.#open.get(quarter) ?? 1) - 1;
    if (open > 0) this.#open.set(quarter, open);
    else this.#open.delete(quarter);
  }

  /** Whether so much has failed that even the connections which have waited are closed. */
  isShut(address: string, now = performance.now()): boolean {
    return this.#accountOf(quarterOf(address), now).connects.readyAt(now) > now + SHUT_MS;
  }

  /** Counts a failed attempt. @returns false where it is one too many: then it puts off the next connections by its share of a second */
  failed(address: string, now = performance.now()): boolean {
    const { connectsPerSecond, failuresPerSecond } = this.#limits;
    const { connects, failures } = this.#accountOf(quarterOf(address), now);
    const isBorne = failures.readyAt(now) <= now;
    if (isBorne) failures.spend(now, 1);
    else if (connects.readyAt(now) < now + DEEPEST_MS)
      connects.spend(now, connectsPerSecond / failuresPerSecond);
    return isBorne;
  }

  /** What was counted beforehand has gone well. */
  forgive(address: string, now = performance.now()): void {
    this.#accountOf(quarterOf(address), now).failures.spend(now, -1);
  }

  #accountOf(quarter: string, now: number): Account {
    const { connectsPerSecond, failuresPerSecond } = this.#limits;
    const account = this.#accounts.get(quarter) ?? {
      connects: new Allowance(now, { most: 2 * connectsPerSecond, perMs: connectsPerSecond / 1000 }),
      // A whole mesh on one machine may prove itself at once.
      failures: new Allowance(now, { most: 20 * failuresPerSecond, perMs: failuresPerSecond / 1000 }),
    };
    this.#accounts.set(quarter, account);
    return account;
  }
}
