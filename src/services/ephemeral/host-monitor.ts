import { nanoid } from 'nanoid';
import { getHostPeer, HOST_HEARTBEAT_MS } from '../../model/ephemeral-keys.ts';
import type { ReadClock } from '../../model/ttl.ts';
import type { Engine } from '../../runtime/engine.ts';

/** Silence is counted in timer ticks, so that a pause of this process does not count against other hosts. */
const TICK_MS = 250;
const TICKS_PER_HEARTBEAT = HOST_HEARTBEAT_MS / TICK_MS;
/** A host is down after this long without a heartbeat. */
export const HOST_TIMEOUT_MS = 4_000;
/** The timeout for a host whose link to this peer has closed, and whose address cannot be dialled. */
const UNREACHABLE_TIMEOUT_MS = 1_500;
/** When this many hosts are tracked, the heartbeats of further hosts count only if they have keys here. */
export const MAX_HOSTS = 4_096;

export interface HostObserver {
  hasKeys(host: string): boolean;
  /** Called after a host has become live or down. */
  onChange(host: string): void;
  /** Called once per second for each host that has keys. */
  onSilence(host: string, silentMs: number): void;
}

/**
 * Decides which hosts of ephemeral keys are live, and sends this host's heartbeats. A host broadcasts one
 * heartbeat per second while it has keys, however many. Without ephemeral keys, no timer runs.
 */
export class HostMonitor {
  readonly self: string;
  readonly clock: ReadClock;
  /** Reads and the replica share this set, so they always agree. */
  readonly #live = new Set<string>();
  readonly #engine: Engine;
  readonly #observer: HostObserver;
  /** For each tracked host, the milliseconds since its last heartbeat. */
  readonly #silentMs = new Map<string, number>();
  #timer: NodeJS.Timeout | undefined;
  #ticks = 0;

  constructor(engine: Engine, observer: HostObserver) {
    this.#engine = engine;
    this.#observer = observer;
    this.self = `${engine.peerId}.${nanoid(10)}`;
    this.#live.add(this.self);
    this.clock = Object.assign(() => engine.now(), { liveHosts: this.#live });
  }

  get size(): number {
    return this.#silentMs.size;
  }

  isLive(host: string): boolean {
    return this.#live.has(host);
  }

  /** Starts this host's heartbeats. Call it before each ephemeral write. */
  announce(): void {
    if (!this.#silentMs.has(this.self)) this.#sendHeartbeat();
    this.#setSilence(this.self, 0);
  }

  onHeartbeat(host: string): void {
    if (!this.#silentMs.has(host) && this.size >= MAX_HOSTS) return;
    this.#setSilence(host, 0);
    this.#setLive(host, true);
  }

  /** The heartbeats of a host wait behind a slow message. That keeps a live host live, but proves no life. */
  onDelay(host: string): void {
    if (this.isLive(host)) this.#setSilence(host, 0);
  }

  /**
   * Tracks the host of a key. A new host is down until its first heartbeat. A recent write counts as a
   * heartbeat, because it can arrive before the first one.
   */
  track(host: string, isRecentWrite: boolean): void {
    if (this.#silentMs.has(host)) return;
    this.#setSilence(host, HOST_TIMEOUT_MS);
    if (isRecentWrite) this.onHeartbeat(host);
  }

  #setSilence(host: string, ms: number): void {
    this.#silentMs.set(host, ms);
    if (this.#timer) return;
    this.#timer = setInterval(() => this.#tick(), TICK_MS).unref();
    this.#shareLiveHosts();
  }

  #setLive(host: string, isLive: boolean): void {
    if (host === this.self || isLive === this.isLive(host)) return;
    if (isLive) this.#live.add(host);
    else this.#live.delete(host);
    this.#observer.onChange(host);
  }

  #sendHeartbeat(): void {
    this.#engine.enqueue({ kind: 'hostAlive', host: this.self });
  }

  /** Repeated every second, because a replica that has restarted after a failure no longer has the set. */
  #shareLiveHosts(): void {
    this.#engine.enqueue({ kind: 'liveHosts', hosts: this.#live });
  }

  #tick(): void {
    this.#ticks++;
    const isHeartbeatDue = this.#ticks % TICKS_PER_HEARTBEAT === 0;
    if (isHeartbeatDue && this.#silentMs.has(this.self)) this.#sendHeartbeat();
    if (isHeartbeatDue) this.#shareLiveHosts();
    for (const [host, before] of this.#silentMs) {
      const hasKeys = this.#observer.hasKeys(host);
      const isSendingHeartbeats = host === this.self && hasKeys;
      const silentMs = isSendingHeartbeats ? 0 : before + TICK_MS;
      this.#silentMs.set(host, silentMs);
      if (this.isLive(host) && this.#hasTimedOut(host, silentMs)) this.#setLive(host, false);
      if (!hasKeys && silentMs >= HOST_TIMEOUT_MS) this.#forget(host);
      else if (hasKeys && isHeartbeatDue) this.#observer.onSilence(host, silentMs);
    }
    if (this.size === 0) this.stop();
  }

  #forget(host: string): void {
    this.#setLive(host, false);
    this.#silentMs.delete(host);
  }

  #hasTimedOut(host: string, silentMs: number): boolean {
    if (silentMs < UNREACHABLE_TIMEOUT_MS) return false;
    return silentMs >= HOST_TIMEOUT_MS || this.#engine.inspector.isUnreachable(getHostPeer(host));
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
