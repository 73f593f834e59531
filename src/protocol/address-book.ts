import type { AddressSource } from '../model/base/addresses.ts';
import type { PeerId, PeerSessionId } from '../model/base/ids.ts';
import type { Random } from '../model/base/random.ts';
import { isCanonicalUrl } from '../model/base/address-checks.ts';
import type { FailedLink } from '../model/links/link-failure.ts';
import type { Link } from './link-state.ts';
import type { Voter } from './bootstrap-config.ts';

/** With DNS discovery, an address that another peer announced is dropped after this many failed dials. */
const MAX_FAILURES_OUTSIDE_DNS = 3;
/** The backoff stops doubling after this many failures. */
const MAX_DOUBLINGS = 20;
/** Jitter shortens a backoff to no less than this share. */
const MIN_BACKOFF_SHARE = 0.25;
/** Removed addresses may fill this share of the address book. Beyond it, the oldest removals are dropped. */
const MAX_REMOVED_SHARE = 0.5;

/**
 * A stored address. If `removed` is set, the address and its peer are blocked until the address is added
 * again.
 */
export interface AddressRecord {
  readonly url: string;
  readonly source: AddressSource;
  /** The peer that was last seen at this address. */
  readonly id?: PeerId;
  readonly name?: string;
  readonly removed?: true;
  /** Set if a temporary peer was last seen at this address. The address is then not shared or reported. */
  readonly temporary?: true;
  /**
   * Set on a manually added address until the first successful connection. If the peer that answers at that
   * address was manually removed earlier, this flag cancels that removal.
   */
  readonly readmits?: true;
}

export interface KnownAddress {
  record: AddressRecord;
  /** Whether a connection attempt is in progress. */
  dialing: boolean;
  /** The number of failed attempts since the last successful connection. */
  failures: number;
  /** When the first of those attempts failed, unless the peer has been linked since. */
  failingSince?: number | undefined;
  /** Why the last attempt failed, unless the peer has been linked since. */
  lastFailure?: FailedLink | undefined;
  /** When to dial next, in milliseconds. */
  dueAt: number;
  /** Whether the address leads back to this peer. If so, it is not dialled again until a restart. */
  self: boolean;
  /** Whether the local peer has successfully dialled the address since startup. */
  isVerified: boolean;
  /** Whether a peer of this cluster has answered a dial since startup, even if it had no room for a link. */
  hasAnswered?: true;
  /** The last neighbour that reported the address as its own. It is unverified, so dialling ignores it. */
  claimedBy?: Pick<Voter, 'peer' | 'name'>;
  /** Whether the peer at this address was in memory and has said goodbye, and no peer has taken its place. */
  isVacant?: boolean;
  /** The process that answered the last successful dial. */
  session?: PeerSessionId | undefined;
  /** Whether the address was learned since startup, and has not yet been announced to any neighbour. */
  isUnannounced: boolean;
}

/** Controls which addresses are evicted to make room for new addresses. */
export interface SampleLimit {
  /** Lowers the capacity of the address book for this call. */
  readonly capacity?: number;
  readonly isLinked?: (id: PeerId) => boolean;
}

export type PinnedPeer = Pick<Voter, 'peer' | 'name' | 'url'>;

export interface AddressBookOptions {
  /** The address of this peer, which is never dialled. */
  readonly ownUrl: string | null;
  /** The maximum number of addresses. */
  readonly capacity: number;
  /** The initial and the maximum delay between two attempts, in milliseconds. */
  readonly backoffMs: readonly [first: number, max: number];
  /** Whether the config has DNS entries. If not, stored addresses from DNS are dropped. */
  readonly usesDns?: boolean | undefined;
}

/**
 * The known addresses, and when to dial each. Uses exponential backoff with jitter (Brooker, "Exponential
 * Backoff And Jitter", 2015), so that disconnected peers do not all reconnect at once.
 */
export class AddressBook {
  readonly #addresses = new Map<string, KnownAddress>();
  readonly #options: AddressBookOptions;
  readonly #configured: readonly string[];
  readonly #random: Random;
  #changed = false;
  #hasDnsAddresses = false;
  /** The pinned peers, by the reason for the pin. Their addresses are never dropped (see `pin`). */
  readonly #pinned = new Map<string, readonly PinnedPeer[]>();

  constructor(
    configured: readonly string[],
    stored: readonly AddressRecord[],
    options: AddressBookOptions,
    random: Random,
  ) {
    this.#options = options;
    this.#configured = configured;
    this.#random = random;
    for (const record of stored) {
      // Skip stored addresses that came from the config, because the next loop adds the addresses that the
      // config still lists. Records of manual removals are loaded regardless of their source.
      const isUnusedDns = record.source === 'dns' && !options.usesDns;
      const isObsolete = record.source === 'config' || isUnusedDns;
      if (!isObsolete || record.removed) this.#insert(record);
    }
    for (const url of configured) {
      const former = stored.find((record) => record.url === url);
      if (!this.#addresses.get(url)?.record.removed) this.#insert({ ...former, url, source: 'config' });
    }
    // The next start compares its seeds with the stored ones.
    this.#changed = stored.some(({ url, source }) => this.get(url)?.record.source !== source);
  }

  #insert(record: AddressRecord): KnownAddress {
    // A record with the local peer's URL normally refers to the local peer. However, if the record also has a
    // peer id, the address must be dialled to find out which peer is there.
    const self = record.url === this.#options.ownUrl && record.id === undefined;
    const address = {
      record,
      dialing: false,
      failures: 0,
      dueAt: 0,
      self,
      isVerified: false,
      isUnannounced: false,
    };
    this.#addresses.set(record.url, address);
    return address;
  }

  /** The number of known addresses. */
  get size(): number {
    return this.#addresses.size;
  }

  /** The number of known addresses that the config lists. */
  get configuredSize(): number {
    const known = this.#configured.filter((url) => this.#addresses.has(url));
    return new Set(known).size;
  }

  /**
   * Whether the config has DNS entries for which DNS lists no address, not even that of this peer. The entries
   * may name other peers, so this peer must not conclude that it is alone.
   */
  get awaitsDns(): boolean {
    return this.#options.usesDns === true && !this.#hasDnsAddresses;
  }

  /** Whether any address or DNS entry may lead to another peer. */
  get expectsOthers(): boolean {
    const [firstAddress] = this.active();
    return this.awaitsDns || firstAddress !== undefined;
  }

  get isFull(): boolean {
    return this.#addresses.size >= this.#options.capacity;
  }

  get(url: string): KnownAddress | undefined {
    return this.#addresses.get(url);
  }

  /** Yields all addresses except removed ones and this peer's own. */
  *active(): Iterable<KnownAddress> {
    for (const address of this.#addresses.values()) {
      if (!address.record.removed && !address.self) yield address;
    }
  }

  /**
   * Whether a peer was removed manually. A peer in memory restarts with a new id, so a removal also covers a
   * peer that has the same name and advertises the same address.
   */
  isRemoved(advertisedUrl: string | null, id: PeerId, name?: string): boolean {
    const atUrl = advertisedUrl === null ? undefined : this.#addresses.get(advertisedUrl)?.record;
    // Without a name, the operator has removed an address at which no peer was known.
    if (atUrl?.removed && (atUrl.name === undefined || atUrl.name === name)) return true;
    for (const { record } of this.#addresses.values()) {
      if (record.removed && record.id === id) return true;
    }
    return false;
  }

  /**
   * Records which peer answered at an address. If the address was added manually, any earlier removal of that
   * peer is cancelled. If the address was removed before its peer was known, the answering peer is blocked.
   * @returns whether the peer is readmitted, that is, whether any earlier removal is cancelled
   */
  identify(url: string, id: PeerId, name: string): boolean {
    const address = this.#addresses.get(url);
    if (!address) return false;
    // If the address was added manually and then removed, the removal wins.
    if (address.record.removed) {
      if (address.record.id === undefined) this.setIdentity(address, id, name);
      return false;
    }
    const wasAdded = this.#endReadmission(address);
    if (!wasAdded) return false;
    this.#forgetRemoved((removal) => removal.id === id);
    return true;
  }

  /**
   * Called when a neighbour reports that `url` is its own address. If the address record has a different peer
   * id, that id is cleared, and the next dial determines which peer is at the address. The neighbour's id is
   * not stored, because a copied config could stop the local peer from dialling the real owner of the address.
   */
  onClaimed(url: string, id: PeerId, name: string): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    address.claimedBy = { peer: id, name };
    address.isVacant = false;
    if (address.record.removed) return;
    if (address.record.id === undefined || address.record.id === id) return;
    address.record = { url, source: address.record.source };
    address.dueAt = 0;
    this.#changed = true;
  }

  #forgetRemoved(predicate: (record: AddressRecord) => boolean): void {
    for (const [url, { record }] of this.#addresses) {
      if (!record.removed || !predicate(record)) continue;
      this.#addresses.delete(url);
      this.#changed = true;
    }
  }

  /** Records which peer is at an address. Only a dial or a member record may show that. */
  setIdentity(address: KnownAddress, id: PeerId, name: string): void {
    if (address.record.id === id && address.record.name === name) return;
    address.record = { ...address.record, id, name };
    this.#changed = true;
  }

  /**
   * Yields the idle addresses. An address is idle if no dial to it is in progress and the peer at that
   * address is disconnected.
   */
  *idle(isLinked: (id: PeerId) => boolean): Iterable<KnownAddress> {
    for (const address of this.active()) {
      const { id } = address.record;
      if (address.dialing) continue;
      if (id === undefined || !isLinked(id)) yield address;
    }
  }

  /**
   * Sets a group of peers that must stay linked, such as the voters of a bucket. Their addresses are
   * redialled with the minimum backoff, and are never dropped from the address book.
   */
  pin(group: string, peers: readonly PinnedPeer[]): void {
    // A caller may be waiting, so the backoff of an earlier link must not delay the first dial.
    for (const { peer } of peers) {
      if (!this.isPinned(peer)) this.#endBackoff(peer);
    }
    if (peers.length > 0) this.#pinned.set(group, peers);
    else this.#pinned.delete(group);
    for (const { url, peer, name } of peers) {
      if (url !== null && isCanonicalUrl(url)) this.learn(url, peer, name);
    }
  }

  #endBackoff(id: PeerId): void {
    for (const address of this.active()) {
      if (address.record.id === id) address.dueAt = 0;
    }
  }

  isPinned(id: PeerId | undefined): boolean {
    for (const peers of this.#pinned.values()) {
      if (peers.some(({ peer }) => peer === id)) return true;
    }
    return false;
  }

  isPinnedBy(group: string, id: PeerId | undefined): boolean {
    return this.#pinned.get(group)?.some(({ peer }) => peer === id) ?? false;
  }

  dialStarted(url: string): void {
    const address = this.#addresses.get(url);
    if (address) address.dialing = true;
  }

  dialAnswered(url: string): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    address.hasAnswered = true;
    address.lastFailure = undefined;
  }

  /** Records a failed attempt, or a link that was rejected. */
  dialFailed(url: string, now: number): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    address.dialing = false;
    address.failures++;
    address.failingSince ??= now;
    const countedFailures = this.isPinned(address.record.id) ? 1 : address.failures;
    address.dueAt = now + this.#computeBackoff(countedFailures);
  }

  /** Records that an outgoing link has completed its handshake with the peer `id`. */
  dialSucceeded(url: string, id: PeerId, name: string, session?: PeerSessionId): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    address.dialing = false;
    address.failures = 0;
    address.failingSince = undefined;
    address.isVerified = true;
    address.isVacant = false;
    address.session = session;
    if (address.record.id === undefined) address.isUnannounced = true;
    this.setIdentity(address, id, name);
  }

  /** Records whether the peer that answered at an address is temporary. */
  setTemporary(url: string, isTemporary: boolean): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    const { temporary = false, ...record } = address.record;
    if (temporary === isTemporary) return;
    address.record = isTemporary ? { ...record, temporary: true } : record;
    this.#changed = true;
  }

  /** Records that the address belongs to the local peer. */
  markSelf(url: string): void {
    const address = this.#addresses.get(url);
    if (!address) return;
    address.dialing = false;
    address.self = true;
  }

  /**
   * Schedules a redial of a remote peer whose last link has closed. The delay is the initial backoff, or the
   * maximum backoff if the remote peer rejected the link.
   */
  onLinkLost(id: PeerId, now: number, refused: boolean): void {
    const countedFailures = refused ? MAX_DOUBLINGS : 1;
    for (const address of this.active()) {
      const presumedPeer = address.record.id ?? address.claimedBy?.peer;
      if (presumedPeer === id) address.failingSince = undefined;
      if (!refused && presumedPeer === id) address.lastFailure = undefined;
      if (address.record.id !== id) continue;
      address.dueAt = now + this.#computeBackoff(countedFailures);
      // An address that was added while its peer was linked has had no dial, and must not admit a later stranger.
      if (!refused) this.#endReadmission(address);
    }
  }

  /** Returns whether the address had the flag `readmits`. */
  #endReadmission(address: KnownAddress): boolean {
    const { readmits = false, ...withoutReadmits } = address.record;
    if (!readmits) return false;
    address.record = withoutReadmits;
    this.#changed = true;
    return true;
  }

  #computeBackoff(failures: number): number {
    const [first, longest] = this.#options.backoffMs;
    const doublings = Math.min(failures, MAX_DOUBLINGS);
    const maxMs = Math.min(longest, first * 2 ** doublings);
    const minMs = Math.max(first / 2, MIN_BACKOFF_SHARE * maxMs);
    return Math.max(minMs, this.#random.float() * maxMs);
  }

  /**
   * Adds an address manually, to be dialled immediately. If the address was removed earlier, unblocks both
   * the address and the peer at that address.
   */
  add(url: string): void {
    const address = this.#addresses.get(url);
    const former = address?.record;
    const id = former?.id;
    this.#forgetRemoved((record) => record.url === url);
    if (id !== undefined) this.#forgetRemoved((record) => record.id === id);
    const isConfigured = former?.source === 'config' && !former.removed;
    const source = isConfigured ? 'config' : 'added';
    const added = this.#insert({ ...(id && { id }), url, source, readmits: true });
    // Preserve the `dialing` flag, because a transport allows only one connection attempt per address.
    added.dialing = address?.dialing ?? false;
    this.#changed = true;
  }

  /** Cancels the removal of a peer, which need not have an address that can be dialled. */
  readmit(id: PeerId): void {
    this.#addresses.delete(`id:${id}`);
    for (const { record } of this.#addresses.values()) {
      const { removed, ...readmitted } = record;
      if (removed && record.id === id) this.#insert(readmitted);
    }
    this.#changed = true;
  }

  /** Blocks a remote peer. The peer can be identified by its addresses, by its id, or by both. */
  remove(urls: readonly string[], id: PeerId | undefined, name?: string): void {
    const ofPeer = [...this.#addresses.values()].filter(({ record }) => id !== undefined && record.id === id);
    // If the remote peer has only ever made incoming connections, its address is unknown. Block its id with a
    // placeholder record.
    const hasAddress = urls.length > 0 || ofPeer.length > 0;
    const targets = hasAddress ? urls : [`id:${id}`];
    const identity = { ...(id && { id }), ...(name !== undefined && { name }) };
    const named = targets.map((url) => this.#addresses.get(url) ?? this.#insert({ url, source: 'added' }));
    const removed = new Set([...ofPeer, ...named]);
    for (const address of removed) {
      address.record = { ...address.record, ...identity, removed: true };
      // Reinserting the address keeps the removals ordered by age, also in the store.
      this.#addresses.delete(address.record.url);
      this.#addresses.set(address.record.url, address);
    }
    this.#dropOldestRemovals(removed.size);
    this.#changed = true;
  }

  /** Keeps removals from filling the address book, which could then learn no new peer. */
  #dropOldestRemovals(minKept: number): void {
    const records = [...this.#addresses.values()].map(({ record }) => record);
    const removals = records.filter(({ removed }) => removed);
    const kept = Math.max(minKept, Math.ceil(MAX_REMOVED_SHARE * this.#options.capacity));
    for (const { url, source } of removals.slice(0, -kept)) {
      // The config or DNS would add the address again.
      if (this.#configured.includes(url) || source === 'dns') continue;
      this.#addresses.delete(url);
    }
  }

  /**
   * Adds an address that a remote peer has announced, and returns whether the address was added. Never
   * updates a known address, because a stale announcement could then stop the local peer from dialling that
   * address.
   */
  learn(url: string, id: PeerId, name: string, limit: SampleLimit = {}): boolean {
    if (this.#addresses.has(url) || this.isRemoved(null, id)) return false;
    const capacity = Math.min(this.#options.capacity, limit.capacity ?? Infinity);
    const isFull = this.#addresses.size >= capacity;
    if (isFull) {
      const hasMadeRoom = this.#evictOne(limit);
      if (!hasMadeRoom) return false;
    }
    const added = this.#insert({ url, id, name, source: 'gossip' });
    added.isUnannounced = true;
    // Do not save the address book to disk when one address merely replaces another. A full address book
    // holds only a random sample of the cluster's addresses, so the saved sample is equally useful.
    if (!isFull) this.#changed = true;
    return true;
  }

  /**
   * Replaces the addresses from DNS with a new answer. Also drops the gossiped addresses that no longer lead
   * to their peer, because each restart of a peer could otherwise leave one behind. No link is closed.
   */
  setResolved(urls: readonly string[], findLink: (id: PeerId) => Link | undefined): void {
    const answer = new Set(urls);
    this.#hasDnsAddresses = urls.length > 0;
    for (const [url, address] of this.#addresses) {
      const { record } = address;
      if (record.source !== 'dns' && record.source !== 'gossip') continue;
      const link = record.id && findLink(record.id);
      const next = answer.has(url) ? reviseListed(address, link) : this.#reviseUnlisted(address, link);
      if (next === record) continue;
      this.#changed = true;
      if (!next) {
        this.#addresses.delete(url);
      } else if (next.url === url) {
        address.record = next;
      } else {
        // The record has become a placeholder that blocks only the id of a removed peer.
        this.#addresses.delete(url);
        this.#insert(next);
      }
    }
    for (const url of answer) {
      if (this.#addresses.has(url) || this.isFull) continue;
      this.#insert({ url, source: 'dns' });
      this.#changed = true;
    }
  }

  /** Returns the new record of an address that DNS does not list, or `undefined` to drop the address. */
  #reviseUnlisted({ record, failures }: KnownAddress, link: Link | undefined): AddressRecord | undefined {
    const { url, id, source, removed } = record;
    if (removed) {
      if (source !== 'dns') return record;
      // Another peer may get this address, so only the id of a removed peer stays blocked.
      return id ? { ...record, url: `id:${id}`, source: 'added' } : undefined;
    }
    // The address is still in use.
    if (link?.url === url || link?.hello?.url === url) {
      return source === 'dns' ? { ...record, source: 'gossip' } : record;
    }
    if (source === 'dns') return undefined;
    // The peer is linked at another address.
    if (link) return undefined;
    const isDead = failures >= MAX_FAILURES_OUTSIDE_DNS && !this.isPinned(id);
    return isDead ? undefined : record;
  }

  /**
   * Drops the addresses of an evicted peer. An address that the config or DNS lists stays, because a new peer
   * may start there.
   */
  forgetPeer(id: PeerId): void {
    for (const { record } of this.active()) {
      if (record.id !== id) continue;
      // An operator has just added the address, to readmit the peer.
      if (record.readmits) continue;
      if (record.source === 'config' || record.source === 'dns') continue;
      this.#addresses.delete(record.url);
      this.#changed = true;
    }
  }

  /** Drops the gossiped addresses of a peer that cannot return. Its other addresses await a new peer. */
  onLeftForGood(id: PeerId): void {
    for (const address of this.active()) {
      const presumedPeer = address.record.id ?? address.claimedBy?.peer;
      if (presumedPeer !== id) continue;
      address.isVacant = true;
      this.forget(address.record.url);
    }
  }

  /** Drops a gossiped address that was unreachable. Configured, added and pinned addresses stay. */
  forget(url: string): void {
    const record = this.#addresses.get(url)?.record;
    if (record?.source !== 'gossip' || this.isPinned(record.id)) return;
    this.#addresses.delete(url);
    this.#changed = true;
  }

  /** Drops a random address that was learned by gossip, and is neither connected nor being dialled. */
  #evictOne({ isLinked = () => false }: SampleLimit): boolean {
    const idle = [...this.idle(isLinked)].filter(
      ({ record }) => record.source === 'gossip' && !this.isPinned(record.id),
    );
    const dropped = this.#random.pick(idle);
    if (!dropped) return false;
    this.#addresses.delete(dropped.record.url);
    return true;
  }

  /** Returns the records to store, or `undefined` if nothing changed since the last call. */
  takeChanges(): AddressRecord[] | undefined {
    if (!this.#changed) return undefined;
    this.#changed = false;
    return [...this.#addresses.values()].map((address) => address.record);
  }
}

/**
 * Returns the new record of an address that DNS lists. A peer that has restarted may have left its address to
 * another peer. The record then loses its peer id, so that the address is dialled again.
 * @param link the link to the peer that the record names
 */
function reviseListed({ record, session }: KnownAddress, link: Link | undefined): AddressRecord {
  if (record.removed) return record;
  const mayHaveMoved = link?.hello && link.hello.session !== session && link.hello.url !== record.url;
  if (mayHaveMoved) return { url: record.url, source: 'dns' };
  return record.source === 'dns' ? record : { ...record, source: 'dns' };
}
