import type { PeerId } from '../model/base/ids.js';
import type { Random } from '../model/base/random.js';
import { isCanonicalUrl } from '../model/base/addresses.js';
import type { Voter } from './raft-bootstrap-config.js';

/** How an address came to us: the config's `peers`, an `addPeer`, or another peer's word. */
export type AddressSource = 'config' | 'added' | 'gossip';

/** One remembered address. `removed` keeps an address and the peer behind it out until it is added again. */
export interface AddressRecord {
  readonly url: string;
  readonly source: AddressSource;
  /** The peer last met there. */
  readonly id?: PeerId;
  readonly name?: string;
  readonly removed?: true;
  /** It was added by hand and not reached since: whoever answers there is let in again. */
  readonly readmits?: true;
}

export interface KnownAddress {
  record: AddressRecord;
  /** An attempt is under way. */
  dialing: boolean;
  /** Attempts that failed since the last link. */
  failures: number;
  /** When to dial next, milliseconds. */
  dueAt: number;
  /** It leads to ourselves: never dialled again in this run. */
  self: boolean;
  /** A dial of ours has found its peer there in this run: it is more than hearsay. */
  isVerified: boolean;
  /** It came to us in this run, and no neighbour was told that its peer was met there. */
  isUnannounced: boolean;
}

/** Where addresses make room for others. */
export interface SampleLimit {
  /** A bound below the book's own. */
  readonly capacity?: number;
  readonly isLinked?: (id: PeerId) => boolean;
}

export interface AddressBookOptions {
  /** Our own address, never dialled. */
  readonly ownUrl: string | null;
  /** How many addresses are kept. */
  readonly capacity: number;
  /** First and longest pause between two attempts, milliseconds. */
  readonly backoffMs: readonly [first: number, longest: number];
}

/**
 * The addresses that we know and when each is to be dialled: exponential back-off with jitter (Brooker, "Exponential
 * Backoff And Jitter", 2015), so that peers that lost each other do not return in step.
 */
export class AddressBook {
  readonly #known = new Map<string, KnownAddress>();
  readonly #options: AddressBookOptions;
  readonly #random: Random;
  #changed = false;
  /** By the bucket that they vote in. */
  readonly #pinned = new Map<string, readonly Voter[]>();

  constructor(
    configured: readonly string[],
    stored: readonly AddressRecord[],
    options: AddressBookOptions,
    random: Random,
  ) {
    this.#options = options;
    this.#random = random;
    for (const record of stored) {
      // A configured address that left the config is forgotten, unless it was removed by hand.
      if (record.source !== 'config' || record.removed) this.#insert(record);
    }
    for (const url of configured) {
      const former = stored.find((record) => record.url === url);
      if (!this.#known.get(url)?.record.removed) this.#insert({ ...former, url, source: 'config' });
    }
  }

  #insert(record: AddressRecord): KnownAddress {
    // Who is said to be there under our own address is somebody else: a dial will tell.
    const self = record.url === this.#options.ownUrl && record.id === undefined;
    const known = {
      record,
      dialing: false,
      failures: 0,
      dueAt: 0,
      self,
      isVerified: false,
      isUnannounced: false,
    };
    this.#known.set(record.url, known);
    return known;
  }

  /** The number of known addresses. */
  get size(): number {
    return this.#known.size;
  }

  get isFull(): boolean {
    return this.#known.size >= this.#options.capacity;
  }

  get(url: string): KnownAddress | undefined {
    return this.#known.get(url);
  }

  /** Every address that is not removed, ourselves left out. */
  *active(): Iterable<KnownAddress> {
    for (const known of this.#known.values()) if (!known.record.removed && !known.self) yield known;
  }

  /** Whether an address or the peer behind it was removed by hand. */
  isRemoved(url: string | null, id: PeerId): boolean {
    if (url !== null && this.#known.get(url)?.record.removed) return true;
    for (const { record } of this.#known.values()) if (record.removed && record.id === id) return true;
    return false;
  }

  /**
   * A dial has found this peer: an address that was added by hand lets it in, a removed one keeps it out by its id too.
   * @returns whether it is let in again
   */
  identify(url: string, id: PeerId, name: string): boolean {
    const known = this.#known.get(url);
    if (!known) return false;
    // Whoever was removed after somebody had added it stays out.
    if (known.record.removed) {
      this.#setIdentity(known, id, name);
      return false;
    }
    const { readmits = false, ...record } = known.record;
    if (!readmits) return false;
    known.record = record;
    this.#changed = true;
    this.#forgetRemoved((record) => record.id === id);
    return true;
  }

  /**
   * A peer that is linked to us says that this address is its own. If we have met somebody else there, nobody knows whose it is
   * now, and a dial will tell: else who lies could keep us from dialling the other.
   */
  onClaimed(url: string, id: PeerId): void {
    const known = this.#known.get(url);
    if (!known || known.record.removed || known.record.id === undefined || known.record.id === id) return;
    known.record = { url, source: known.record.source };
    known.dueAt = 0;
    this.#changed = true;
  }

  #forgetRemoved(which: (record: AddressRecord) => boolean): void {
    for (const [url, { record }] of this.#known) {
      if (!record.removed || !which(record)) continue;
      this.#known.delete(url);
      this.#changed = true;
    }
  }

  #setIdentity(known: KnownAddress, id: PeerId, name: string): void {
    if (known.record.id === id && known.record.name === name) return;
    known.record = { ...known.record, id, name };
    this.#changed = true;
  }

  /** Addresses without an attempt under way whose peer is not linked. */
  *idle(isLinked: (id: PeerId) => boolean): Iterable<KnownAddress> {
    for (const known of this.active()) {
      const { id } = known.record;
      if (!known.dialing && (id === undefined || !isLinked(id))) yield known;
    }
  }

  /** From now on these are who we must be linked to for a bucket: they are dialled soon and often, and never forgotten. */
  pin(bucket: string, peers: readonly Voter[]): void {
    this.#pinned.set(bucket, peers);
    for (const { url, peer, name } of peers)
      if (url !== null && isCanonicalUrl(url)) this.learn(url, peer, name);
  }

  isPinned(id: PeerId | undefined): boolean {
    for (const peers of this.#pinned.values()) if (peers.some(({ peer }) => peer === id)) return true;
    return false;
  }

  dialStarted(url: string): void {
    const known = this.#known.get(url);
    if (known) known.dialing = true;
  }

  /** An attempt came to nothing, or a link that it made was refused. */
  dialFailed(url: string, now: number): void {
    const known = this.#known.get(url);
    if (!known) return;
    known.dialing = false;
    known.failures++;
    known.dueAt = now + this.#computeBackoff(this.isPinned(known.record.id) ? 1 : known.failures);
  }

  /** A link that we dialled has finished its handshake: the address leads to this peer. */
  dialSucceeded(url: string, id: PeerId, name: string): void {
    const known = this.#known.get(url);
    if (!known) return;
    known.dialing = false;
    known.failures = 0;
    known.isVerified = true;
    known.isUnannounced ||= known.record.id === undefined;
    this.#setIdentity(known, id, name);
  }

  /** The address leads to ourselves. */
  markSelf(url: string): void {
    const known = this.#known.get(url);
    if (!known) return;
    known.dialing = false;
    known.self = true;
  }

  /**
   * All addresses of a peer whose last link is gone are due again after a first, jittered pause; after the longest
   * one when that peer has refused us.
   */
  onLinkLost(id: PeerId, now: number, refused: boolean): void {
    for (const known of this.active()) {
      if (known.record.id === id) known.dueAt = now + this.#computeBackoff(refused ? Infinity : 1);
    }
  }

  #computeBackoff(failures: number): number {
    const [first, longest] = this.#options.backoffMs;
    const limit = Math.min(longest, first * 2 ** Math.min(failures, 20));
    return Math.max(first / 2, limit / 4, this.#random.float() * limit);
  }

  /** Adds an address by hand: it is dialled at once, and no longer kept out, nor is the peer behind it. */
  add(url: string): void {
    const known = this.#known.get(url);
    const { id, source: former, removed } = known?.record ?? {};
    this.#forgetRemoved((record) => record.url === url || (id !== undefined && record.id === id));
    const source = former === 'config' && !removed ? 'config' : 'added';
    const added = this.#insert({ ...(id === undefined ? {} : { id }), url, source, readmits: true });
    // An attempt that is under way goes on: a transport takes one for each address.
    added.dialing = known?.dialing ?? false;
    this.#changed = true;
  }

  /** Remembers to keep a peer out, by its address, its id or both. */
  remove(urls: readonly string[], id: PeerId | undefined): void {
    const ofPeer = [...this.#known.values()].filter(({ record }) => id !== undefined && record.id === id);
    // A peer that only ever dialled us has no address; a placeholder keeps its id out.
    const targets = urls.length + ofPeer.length > 0 ? urls : [`id:${id}`];
    const named = targets.map(
      (url) => this.#known.get(url) ?? this.#insert({ url, source: 'added', ...(id ? { id } : {}) }),
    );
    for (const known of [...ofPeer, ...named]) known.record = { ...known.record, removed: true };
    this.#changed = true;
  }

  /**
   * Takes another peer's word for an address; returns whether it is news. The number kept is bounded. Of an address that
   * we know only who answers there says whose it is: else hearsay could keep us from dialling it.
   */
  learn(url: string, id: PeerId, name: string, limit: SampleLimit = {}): boolean {
    if (this.#known.has(url) || this.isRemoved(url, id)) return false;
    const capacity = Math.min(this.#options.capacity, limit.capacity ?? Infinity);
    const isFull = this.#known.size >= capacity;
    if (isFull && !this.#evictOne(capacity, limit)) return false;
    this.#insert({ url, id, name, source: 'gossip' }).isUnannounced = true;
    // Which part of all that there are a full book shows is not worth a write each time.
    if (!isFull) this.#changed = true;
    return true;
  }

  /** Hearsay that led nowhere is forgotten; what was named stays. */
  forget(url: string): void {
    const record = this.#known.get(url)?.record;
    if (record?.source !== 'gossip' || this.isPinned(record.id)) return;
    this.#known.delete(url);
    this.#changed = true;
  }

  /**
   * Any learned address that is neither linked nor being tried goes, so that a sample stays random. One that was proven goes
   * only where these are more than half: made-up ones drive out no more than each other.
   */
  #evictOne(capacity: number, { isLinked = () => false }: SampleLimit): boolean {
    const idle = [...this.idle(isLinked)].filter(
      ({ record }) => record.source === 'gossip' && !this.isPinned(record.id),
    );
    const proven = idle.filter((known) => known.isVerified);
    const pool = proven.length > capacity / 2 ? proven : idle.filter((known) => !known.isVerified);
    const victim = this.#random.pick(pool);
    return victim !== undefined && this.#known.delete(victim.record.url);
  }

  /** The records to store, if anything changed since the last call. */
  takeChanges(): AddressRecord[] | undefined {
    if (!this.#changed) return undefined;
    this.#changed = false;
    return [...this.#known.values()].map((known) => known.record);
  }
}
