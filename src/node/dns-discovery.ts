import type { DnsPeers } from '../config/dns-peers.js';
import type { DnsStatus } from '../contract/schemas/status.js';
import { resolvePeers } from '../net/resolve-dns-peers.js';
import type { LogEvent } from '../replica/core/inputs-and-effects.js';
import type { Engine } from '../runtime/replica-engine-interface.js';

/** The interval between two resolutions of a name, while the peer has links and while it has none. */
const LINKED_INTERVAL_MS = 5000;
const UNLINKED_INTERVAL_MS = 1000;

/**
 * Resolves the DNS entries of `peers` periodically, and passes the addresses to the replica. While DNS does
 * not respond, the last answer stays in use. The caller must call `start` once. Discovery stops when the
 * engine closes.
 */
export class DnsDiscovery {
  readonly #names: Map<DnsPeers, DnsStatus>;
  readonly #wallClock: () => number;
  readonly #onLog: (event: LogEvent) => void;

  constructor(names: readonly DnsPeers[], wallClock: () => number, onLog: (event: LogEvent) => void) {
    this.#names = new Map(names.map((one) => [one, { name: one.entry, addresses: [], resolvedAt: null }]));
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
      // This is `Infinity` while a resolution is in progress.
      let dueAt = 0;
      const tick = (): void => {
        if (dueAt === Infinity || (performance.now() < dueAt && engine.inspector.linkCount > 0)) return;
        dueAt = Infinity;
        void this.#resolve(name, engine, stop.signal).then(() => {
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
    const after = await resolvePeers(name, signal).then(
      (addresses): DnsStatus => ({
        name: name.entry,
        addresses,
        resolvedAt: this.#wallClock(),
        ...(addresses.length === 0 && { error: 'the name does not exist or has no addresses' }),
      }),
      (error: unknown): DnsStatus => ({ ...before, error: `DNS failed: ${(error as Error).message}` }),
    );
    if (signal.aborted) return;
    this.#names.set(name, after);
    const message = `${name.entry}: ${after.error ?? `resolved to ${after.addresses.join(', ')}`}`;
    if (after.error !== undefined) {
      if (before.error === undefined) this.#onLog({ level: 'warn', event: 'dns-failed', message });
    } else if (before.error !== undefined || before.addresses.join() !== after.addresses.join()) {
      this.#onLog({ level: 'info', event: 'dns-resolved', message });
    }
    // Until DNS has answered once, the replica uses the addresses that it stored before the restart. An
    // unchanged answer is sent too, because the replica may have been replaced after a disk failure.
    if (this.status.some(({ resolvedAt }) => resolvedAt !== null)) {
      engine.enqueue({ kind: 'resolved', urls: this.status.flatMap(({ addresses }) => addresses) });
    }
  }
}
