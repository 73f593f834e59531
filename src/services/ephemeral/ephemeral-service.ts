import { waitAtMost } from '../../plumbing/async/abort.ts';
import { copyString } from '../../model/base/bytes.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { FairShare } from '../../model/base/fair-share.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { TableRegistry } from '../../model/base/table-registry.ts';
import { EMPTY_CELL } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { isExpiringChecksum } from '../../model/entry-checksum.ts';
import type { Owner } from '../../model/entry-metadata.ts';
import { getHostPeer, getOwner, toRecreationVersion } from '../../model/ephemeral-keys.ts';
import { getVersion, type Version } from '../../model/renewals-and-invalidations.ts';
import { type Stamp, stampMillis } from '../../model/timestamp.ts';
import { getExpiry, hasValue, type ReadClock, type WallClock } from '../../model/ttl.ts';
import type { LocalOp, PutOp } from '../../model/write-op.ts';
import { FrameUpdate } from '../../replica/core/frame-update.ts';
import type { ChangeList, Delivery } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener, ReadableState } from '../../runtime/engine.ts';
import type { TtlTracker } from '../kv/ttl-tracker.ts';
import { HOST_TIMEOUT_MS, HostMonitor, MAX_HOSTS } from './host-monitor.ts';
import { type EphemeralKey, EphemeralKeyIndex } from './ephemeral-key-index.ts';
import { LocalOwner, MAX_KEYS_PER_CLIENT, toKeyId } from './local-owner.ts';
import { ReleaseQueue } from './release-queue.ts';
import type { CopyChange } from '../../model/placement/placement-view.ts';
import type { Reply } from '../../contract/operation.ts';
import { parseStoredName } from '../../model/placement/stored-names.ts';
import { dotFromText } from '../../model/vector/dot.ts';
import { type KeyClaim, RemoteKeys } from './remote-keys.ts';
import { createRecoveringError } from '../kv/reads/reader-provider.ts';
import { ERROR_TABLE } from '../../model/base/error-table.ts';

/** The maximum number of ephemeral keys that one peer hosts. */
const MAX_HOSTED_KEYS = 100_000;
/** Other peers release the keys of a host that is silent for this long, or for `gossip.evictAfterMs`. */
const MAX_SILENCE_MS = 3_600_000;
/** How long a closing peer waits for its releases. */
const CLOSE_TIMEOUT_MS = 5_000;

function isValueOf(entry: Entry, [host, ownerNumber]: Owner): boolean {
  const [entryHost, entryOwnerNumber] = getOwner(entry) ?? [];
  return hasValue(entry) && entryHost === host && entryOwnerNumber === ownerNumber;
}

function createClosedOwner(id: Owner): LocalOwner {
  const owner = new LocalOwner(id, undefined);
  owner.isClosed = true;
  return owner;
}

/**
 * Tracks the ephemeral keys in the store (see `model/ephemeral-keys.ts`). It hides and shows them as their
 * hosts fail and return, and releases the keys of owners that are gone.
 *
 * A transport calls `openOwner` before a connection's first ephemeral write, and `closeOwner` when the
 * connection ends. All other state derives from the store. A key that names a closed owner of this peer is
 * therefore released whenever it appears: from a write in flight, from the disk, or from another peer.
 */
export class EphemeralService implements EngineListener {
  /** The owner of the keys that the embedded library writes. */
  readonly embeddedOwner: LocalOwner;
  /** Increases whenever keys are hidden or shown. Feeds need it, because no write records these changes. */
  epoch = 0;
  readonly #engine: Engine;
  readonly #ttl: TtlTracker;
  readonly #wallClock: WallClock;
  readonly #hosts: HostMonitor;
  readonly #releases: ReleaseQueue;
  readonly #index = new EphemeralKeyIndex();
  readonly #owners = new Map<number, LocalOwner>();
  /** Counts the keys of the open owners, by caller id. */
  readonly #share = new FairShare(MAX_HOSTED_KEYS);
  readonly remoteKeys = new RemoteKeys(this.#share);
  readonly #listeners: ((bucket: BucketName, key: string) => void)[] = [];
  #nextOwner = 0;
  #state: ReadableState;

  constructor(
    engine: Engine,
    ttl: TtlTracker,
    tables: TableRegistry,
    evictAfterMs: number,
    wallClock: WallClock = Date.now,
  ) {
    this.#wallClock = wallClock;
    this.#engine = engine;
    this.#ttl = ttl;
    this.#state = engine.state;
    this.#releases = new ReleaseQueue(engine);
    const maxSilenceMs = Math.max(HOST_TIMEOUT_MS, Math.min(MAX_SILENCE_MS, evictAfterMs));
    this.#hosts = new HostMonitor(engine, {
      hasKeys: (host) => {
        if (this.#index.byHost.has(host)) return true;
        return host === this.#hosts.self && this.remoteKeys.size > 0;
      },
      onChange: (host) => this.#emitVisibility(this.#index.byHost.get(host) ?? []),
      onSilence: (host, silentMs) => {
        this.#reloadIfReopened();
        if (silentMs > maxSilenceMs) this.#releases.add(this.#index.byHost.get(host) ?? []);
      },
    });
    this.embeddedOwner = this.openOwner(undefined);
    ttl.addListener((bucket, { key }) => this.#update(bucket, key, undefined));
    ttl.setLoadListener((bucket, key, [entry]) => this.#load(bucket, key, entry));
    tables.register(
      'ephemeral_keys',
      MAX_HOSTED_KEYS,
      () => this.#hostedCount,
      () => this.#share.largestUsage,
    );
    tables.register('ephemeral_hosts', MAX_HOSTS, () => this.#hosts.size);
  }

  /** The clock that reads must use, so that they skip the keys of hosts that are down. */
  get clock(): ReadClock {
    return this.#hosts.clock;
  }

  get #hostedCount(): number {
    return (this.#index.byHost.get(this.#hosts.self)?.size ?? 0) + this.remoteKeys.size;
  }

  /** Adds a listener that is called for each key that was hidden or shown. */
  addListener(listener: (bucket: BucketName, key: string) => void): void {
    this.#listeners.push(listener);
  }

  /** Lists the keys that were hidden or shown after an epoch. An epoch of -1 lists all ephemeral keys. */
  listChanged(bucket: BucketName, epoch: number): string[] {
    const keys = this.#index.listBucket(bucket);
    return keys.filter(({ changedIn }) => changedIn > epoch).map(({ key }) => key);
  }

  /** Counts the visible values that are ephemeral or have a TTL. */
  countExpiring(bucket: BucketName): number {
    let count = this.#ttl.count(bucket);
    for (const [host, keys] of this.#index.byHost) {
      if (this.#hosts.isLive(host)) continue;
      for (const key of keys) {
        if (key.bucket === bucket) count--;
      }
    }
    return Math.max(0, count);
  }

  openOwner(callerId: string | undefined): LocalOwner {
    const ownerNumber = this.#nextOwner++;
    const owner = new LocalOwner([this.#hosts.self, ownerNumber], callerId);
    this.#owners.set(ownerNumber, owner);
    return owner;
  }

  closeOwner(owner: LocalOwner): void {
    const [, ownerNumber] = owner.id;
    const wasOpen = this.#owners.delete(ownerNumber);
    if (wasOpen) this.#share.charge(owner.callerId, -owner.keys.size);
    owner.isClosed = true;
    this.#releases.add(owner.keys);
    if (this.remoteKeys.count(owner) > 0) void this.remoteKeys.flush();
  }

  /**
   * Runs an ephemeral write within the owner's limit.
   * @param recreates the original write, if the owner is recreating it
   * @param write receives the fields to add to the op
   * @throws RumeurError `LIMIT_REACHED`, `OVERLOADED`
   */
  async write<T>(
    owner: LocalOwner,
    { bucket, key, recreates }: { bucket: BucketName; key: string; recreates: Version | undefined },
    write: (fields: Pick<PutOp, 'owner' | 'recreates'>) => Promise<T>,
  ): Promise<T> {
    const current = this.#index.inBucket(bucket)?.get(key);
    const id = toKeyId({ bucket, key });
    const isHeldLocally = current !== undefined && owner.keys.has(current);
    const isHeld = isHeldLocally || this.remoteKeys.has(owner, id);
    if (!isHeld && !owner.pending.has(id)) {
      this.#checkRoom(owner);
      owner.pending.add(id);
    }
    this.#hosts.announce();
    try {
      if (!recreates) return await write({ owner: owner.id });
      return await write({
        owner: owner.id,
        recreates: toRecreationVersion(recreates, this.#engine.now()),
      });
    } finally {
      owner.pending.delete(id);
    }
  }

  hasReceived(bucket: string, write: Version): boolean {
    return this.#engine.bucket(bucket).vector.covers(write);
  }

  /** Whether the next write of this peer may get a lower timestamp than `stamp`. */
  isClockBehind(stamp: Stamp): boolean {
    return Math.floor(this.#wallClock()) <= stampMillis(stamp);
  }

  /** Like `write`, for a write that a holder performs. */
  writeRemote<R extends Reply>(
    owner: LocalOwner,
    bucket: BucketName,
    key: string,
    send: () => Promise<R>,
  ): Promise<R> {
    return this.write(owner, { bucket, key, recreates: undefined }, async () => {
      try {
        const reply = await send();
        this.remoteKeys.add(owner, bucket, key, (reply.value as { version?: string }).version);
        return reply;
      } catch (thrown) {
        const { code } = toRumeurError(thrown);
        if (ERROR_TABLE[code].mayHaveWritten) this.remoteKeys.add(owner, bucket, key);
        throw thrown;
      }
    });
  }

  /**
   * Checks the keys that a host claims, and releases those whose claim has `release` set.
   * @returns for each key, whether this copy has received its write and no longer has its value
   */
  checkClaims(bucket: string, claims: readonly KeyClaim[]): Promise<boolean[]> {
    const { name, vector } = this.#engine.bucket(bucket);
    const { view, error, isComplete } = this.#engine.state;
    if (error) throw error;
    if (!isComplete) throw createRecoveringError();
    const ops: LocalOp[] = [];
    const areGone = claims.map(({ key, owner, version, release }) => {
      const [entry] = view.get(name, key);
      const isOwned = entry !== undefined && isValueOf(entry, owner);
      if (isOwned && release) ops.push({ key, invalidates: getVersion(entry), owner });
      const keepsValue = isOwned && !release && getExpiry(entry) > this.#engine.now();
      if (keepsValue) return false;
      // An absent value is gone only if its write has arrived.
      return version === undefined || vector.covers(dotFromText(version));
    });
    return ops.length === 0 ? Promise.resolve(areGone) : this.#engine.write(name, ops, () => areGone);
  }

  /** Applies the limits of the connection, of its token and of this peer. */
  #checkRoom(owner: LocalOwner): void {
    const { keys, pending, isEmbedded, callerId } = owner;
    const held = keys.size + pending.size + this.remoteKeys.count(owner);
    const ownLimit = isEmbedded ? MAX_HOSTED_KEYS : MAX_KEYS_PER_CLIENT;
    if (held >= ownLimit) {
      throw new RumeurError('LIMIT_REACHED', `this writer has ${held} ephemeral keys, which is its limit`, {
        hint: 'delete the ephemeral keys that are no longer needed, or store several items in one value',
      });
    }
    const hasTokenRoom = this.#share.hasRoom(callerId, pending.size + 1);
    const hasPeerRoom = this.#hostedCount < MAX_HOSTED_KEYS;
    if (hasTokenRoom && hasPeerRoom) return;
    // The keys of other clients fill the table, and they end when those clients disconnect.
    throw new RumeurError('OVERLOADED', 'this peer hosts too many ephemeral keys', {
      hint: 'use another peer, or delete the ephemeral keys that are no longer needed',
    });
  }

  onExpiringChanges(list: ChangeList): void {
    const { bucket } = list;
    // An earlier write of the same list may add a key, so look up the bucket each time.
    const isKnown = (key: string): boolean => this.#index.inBucket(bucket)?.has(key) === true;
    if (!(list instanceof FrameUpdate)) {
      for (const { entry, cell, before } of list.changes) {
        if (isKnown(entry.key) || getOwner(cell[0])) this.#update(bucket, entry.key, cell[0], before);
      }
      return;
    }
    const { frame, keys, start, end } = list;
    if (!this.#index.inBucket(bucket) && !frame.hasMeta) return;
    for (let i = start; i < end; i++) {
      const key = keys[i] as string;
      // The checksum saves decoding the metadata of ordinary values.
      const isEphemeral = isExpiringChecksum(frame.check(i)) && frame.meta(i)?.owner !== undefined;
      if (isEphemeral || isKnown(key)) {
        this.#update(bucket, key, list.entry(i), list.before[i - start]);
      }
    }
  }

  onCollect(list: ChangeList): void {
    this.onExpiringChanges(list);
  }

  onCopyChange({ bucket, after }: CopyChange): void {
    if (after === 'serving') return;
    const isWiped = after === undefined;
    const isDeleted = this.#engine.placement.catalog.isDeleted(parseStoredName(bucket));
    for (const key of this.#index.listBucket(bucket)) {
      if (isWiped) this.#remove(key, undefined, undefined);
      const [host] = key.owner;
      if (isDeleted || host !== this.#hosts.self) continue;
      // This peer still hosts the key, but must now check and release it through a holder.
      const owner = this.#findLocalOwner(key.owner) ?? createClosedOwner(key.owner);
      this.remoteKeys.add(owner, bucket, key.key);
    }
  }

  onDelivery(delivery: Delivery): void {
    if (!('host' in delivery)) return;
    if (delivery.isDelayed) this.#hosts.onDelay(delivery.host);
    else this.#hosts.onHeartbeat(delivery.host);
  }

  /**
   * Updates the index after a key has changed.
   * @param entry the entry that now decides the key's value, or `undefined` if the value has expired
   */
  #update(bucket: BucketName, key: string, entry: Entry | undefined, before = EMPTY_CELL): void {
    const previous = this.#index.inBucket(bucket)?.get(key);
    if (previous) this.#remove(previous, entry, before[0]);
    const owner = getOwner(entry);
    if (!entry || !owner) return;
    const now = this.#engine.now();
    if (getExpiry(entry) <= now) return;
    const { writerId, seq, stamp } = getVersion(entry);
    const version = { writerId, seq, stamp };
    const added = { bucket, key: copyString(key), owner, version, changedIn: previous?.changedIn ?? 0 };
    const [host] = owner;
    // This includes the hosts of earlier runs of this peer, whose owners are all gone.
    const isLocal = host === this.#hosts.self || getHostPeer(host) === this.#engine.peerId;
    const isRecent = now - stampMillis(entry.stamp) < HOST_TIMEOUT_MS;
    const countsAsHeartbeat = !isLocal && isRecent;
    this.#hosts.track(host, countsAsHeartbeat);
    this.#index.add(added);
    const local = this.#findLocalOwner(owner);
    if (local) {
      local.add(added);
      this.#share.charge(local.callerId, 1);
    } else if (isLocal) {
      this.#releases.add([added]);
    }
  }

  /**
   * @param entry the entry that now decides the key's value
   * @param replaced the entry that decided it before
   */
  #remove(removed: EphemeralKey, entry: Entry | undefined, replaced: Entry | undefined): void {
    this.#index.delete(removed);
    this.#releases.cancel(removed);
    const local = this.#findLocalOwner(removed.owner);
    if (!local) return;
    const wasHeld = local.keys.delete(removed);
    if (wasHeld) this.#share.charge(local.callerId, -1);
    const isTombstone = entry !== undefined && !hasValue(entry);
    const isRelease = isTombstone && this.#findLocalOwner(entry.meta?.owner) === local;
    if (!isRelease || !replaced?.value) {
      local.markLost(removed);
      return;
    }
    // Another peer released the key after a long partition. Recreate it, because its owner is still connected.
    const { bucket, key, version } = removed;
    const recreates = toRecreationVersion(version, this.#engine.now());
    const op = { ...replaced.meta, key, value: replaced.value, recreates };
    const written = this.#engine.write(bucket, [op], () => undefined);
    written.catch(() => {
      if (!this.#index.inBucket(bucket)?.has(key)) local.markLost(removed);
    });
  }

  #findLocalOwner(owner: Owner | undefined): LocalOwner | undefined {
    if (!owner) return undefined;
    const [host, ownerNumber] = owner;
    return host === this.#hosts.self ? this.#owners.get(ownerNumber) : undefined;
  }

  /** Indexes a key that was stored before the store was opened. A resumed feed may not know its state. */
  #load(bucket: BucketName, key: string, entry: Entry | undefined): void {
    if (!getOwner(entry) || this.#index.inBucket(bucket)?.has(key)) return;
    this.#update(bucket, key, entry);
    const loaded = this.#index.inBucket(bucket)?.get(key);
    if (loaded) this.#emitVisibility([loaded]);
  }

  /** After a disk failure, the reopened store may lack writes that the index has seen. */
  #reloadIfReopened(): void {
    const { state } = this.#engine;
    if (state === this.#state) return;
    if (state.error || !state.isComplete) return;
    this.#state = state;
    try {
      const indexed = [...this.#index.byHost.values()].flatMap((keys) => [...keys]);
      for (const { bucket, key } of indexed) {
        const [entry] = state.view.get(bucket, key);
        this.#update(bucket, key, entry);
      }
      this.#ttl.load();
    } catch {
      // An unreadable store notifies the supervisor, which reopens the store. This method then runs again.
    }
  }

  #emitVisibility(keys: Iterable<EphemeralKey>): void {
    for (const changed of keys) {
      this.epoch++;
      changed.changedIn = this.epoch;
      for (const listener of this.#listeners) listener(changed.bucket, changed.key);
    }
  }

  /** Releases the keys of all owners. Call it before the peer leaves the cluster. */
  async close(): Promise<void> {
    for (const owner of this.#owners.values()) this.closeOwner(owner);
    if (this.#hosts.size === 0 || this.#engine.failure) return;
    const released = Promise.resolve(this.#engine.whenApplied()).then(() => this.#releases.draining);
    await waitAtMost(Promise.all([released, this.remoteKeys.flush()]), CLOSE_TIMEOUT_MS);
  }

  onClose(): void {
    this.#hosts.stop();
    this.remoteKeys.stop();
  }
}
