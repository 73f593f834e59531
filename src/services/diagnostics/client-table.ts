import QuickLRU from 'quick-lru';
import type { ClearInfo, ClientInfo, PeerClients } from '../../contract/schemas/clients.ts';
import { MINUTE_MS } from '../../model/base/time-units.ts';
import { type ClientSource, ClientUsage } from './client-usage.ts';
import { SAMPLE_INTERVAL_MS } from './metrics-recorder.ts';

const MAX_CLIENT_GROUPS = 2_000;
const MAX_GROUP_IDLE_MS = 10 * MINUTE_MS;
export const MAX_RECENT_CLEARS = 20;

/** Sorts the busiest client first. */
export const compareClients = (a: ClientInfo, b: ClientInfo): number =>
  b.callsPerSecond - a.callsPerSecond || b.calls - a.calls;

/**
 * The callers of this peer. A transport calls `open` and `close` for each lasting connection, and limits their
 * number. HTTP requests and closed connections are summed by token and address, so that a client that connects
 * for each call is visible too.
 */
export class ClientTable {
  readonly embedded: ClientUsage;
  readonly #connections = new Set<ClientUsage>();
  /** The cache holds up to twice its `maxSize`. */
  readonly #groups = new QuickLRU<string, ClientUsage>({ maxSize: MAX_CLIENT_GROUPS / 2 });
  readonly #now: () => number;
  #clears: readonly ClearInfo[] = [];
  /** When the current interval started, and the one before it. */
  #currentStart = 0;
  #previousStart = 0;

  constructor(now = () => performance.now()) {
    this.#now = now;
    this.embedded = this.open({ token: null, address: null, port: null, transport: 'embedded' });
  }

  open(source: ClientSource): ClientUsage {
    const usage = new ClientUsage(source, this.#now());
    this.#connections.add(usage);
    return usage;
  }

  close(usage: ClientUsage): void {
    usage.updateBytes?.();
    this.#connections.delete(usage);
    this.openGroup(usage.source).add(usage);
  }

  /** Returns the group of a caller. A group needs no `close`. */
  openGroup(source: ClientSource): ClientUsage {
    const key = `${source.transport} ${source.address} ${source.token ?? ''}`;
    return this.#groups.getOrInsertComputed(
      key,
      () => new ClientUsage({ ...source, port: null }, this.#now()),
    );
  }

  addClear(clear: ClearInfo): void {
    this.#clears = [clear, ...this.#clears].slice(0, MAX_RECENT_CLEARS);
  }

  /** Call this every `SAMPLE_INTERVAL_MS`. */
  endInterval(): void {
    this.#previousStart = this.#currentStart;
    this.#currentStart = this.#now();
    for (const usage of this.#connections) usage.endInterval();
    for (const [key, group] of this.#groups) {
      group.endInterval();
      if (group.idleIntervals * SAMPLE_INTERVAL_MS >= MAX_GROUP_IDLE_MS) this.#groups.delete(key);
    }
  }

  list(limit: number): PeerClients {
    const now = this.#now();
    const rows: ClientInfo[] = [];
    for (const usage of this.#connections) {
      if (usage === this.embedded && usage.calls === 0) continue;
      rows.push(usage.describe(now, this.#previousStart, false));
    }
    for (const group of this.#groups.values()) rows.push(group.describe(now, this.#previousStart, true));
    rows.sort(compareClients);
    return { total: rows.length, clients: rows.slice(0, limit), clears: this.#clears };
  }
}
