import type { DnsPeers } from '../config/dns-peers.ts';
import type { DnsStatus } from '../contract/schemas/status.ts';
import { resolvePeers } from '../net/resolve-dns-peers.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';
import type { Engine } from '../runtime/engine.ts';

/** The interval between two resolutions of a name, while the peer has links and while it has none. */
const LINKED_INTERVAL_MS = 5000;
const UNLINKED_INTERVAL_MS = 1000;

/**
 * Resolves the DNS entries of `peers` periodically, and passes the addresses to the replica. While DNS does
 * not respond, the last answer stays in use. The caller must call `start` once. Discovery stops when the
 * engine closes.
 */
export class DnsDiscovery {
  readonly #names = new Map<DnsPeers, DnsStatus>();
  readonly #wallClock: () => number;
  readonly #onLog: (event: LogEvent) => void;

  constructor(names: readonly DnsPeers[], wallClock: () => number, onLog: (event: LogEvent) => void) {
    for (const name of names) this.#names.set(name, { name: name.entry, addresses: [], resolvedAt: null });
    this.#wallClock = wallClock;
    this.#onLog = onLog;
  }

  /** The last answer and the current error of each name. */
  get status(): DnsStatus[] {
    return [...this.#names.values()];
  }

  start(engine: Engine): void {
    for (const name of this.#names.keys()) {
      const stop = new AbortController();
      let isResolving = false;
      let dueAt = 0;
      const tick = (): void => {
        if (isResolving) return;
        const isLinked = engine.inspector.linkCount > 0;
        if (isLinked && performance.now() < dueAt) return;
        isResolving = true;
        void this.#resolve(name, engine, stop.signal).then(() => {
          isResolving = false;
          dueAt = performance.now() + LINKED_INTERVAL_MS;
        });
      };
      const timer = setInterval(tick, UNLINKED_INTERVAL_MS).unref();
      engine.addListener({
        onClose: () => {
          clearInterval(timer);
          stop.abort();
        },
      });
      tick();
    }
  }

  async #resolve(name: DnsPeers, engine: Engine, signal: AbortSignal): Promise<void> {
    const before = this.#names.get(name) as DnsStatus;
    const after = await this.#lookUp(name, before, signal);
    if (signal.aborted) return;
    this.#names.set(name, after);
    this.#logChange(before, after);
    // Until DNS has answered once, the replica uses the addresses that it stored before the restart. An
    // unchanged answer is sent too, because the replica may have been replaced after a disk failure.
    if (this.status.some(({ resolvedAt }) => resolvedAt !== null)) {
      engine.enqueue({ kind: 'resolved', urls: this.status.flatMap(({ addresses }) => addresses) });
    }
  }

  async #lookUp(name: DnsPeers, before: DnsStatus, signal: AbortSignal): Promise<DnsStatus> {
    try {
      const addresses = await resolvePeers(name, signal);
      const answer = { name: name.entry, addresses, resolvedAt: this.#wallClock() };
      if (addresses.length > 0) return answer;
      return { ...answer, error: 'the name does not exist or has no addresses' };
    } catch (error) {
      return { ...before, error: `DNS failed: ${(error as Error).message}` };
    }
  }

  #logChange(before: DnsStatus, { name, addresses, error }: DnsStatus): void {
    const wasFailing = before.error !== undefined;
    if (error !== undefined) {
      if (!wasFailing) this.#onLog({ level: 'warn', event: 'dns-failed', message: `${name}: ${error}` });
      return;
    }
    const hasChanged = before.addresses.join() !== addresses.join();
    if (wasFailing || hasChanged) {
      const message = `${name}: resolved to ${addresses.join(', ')}`;
      this.#onLog({ level: 'info', event: 'dns-resolved', message });
    }
  }
}
