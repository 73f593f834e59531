import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { FairShare } from '../../model/base/fair-share.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { Owner } from '../../model/entry-metadata.ts';
import { type LocalOwner, toKeyId } from './local-owner.ts';

/** The maximum number of keys in one call to a holder. */
export const MAX_CLAIMS = 250;
const INTERVAL_MS = 1_000;
/** If the version of a write is unknown, a holder that lacks the key may still receive it for this long. */
const UNKNOWN_WRITE_MS = 60_000;

/** What a host sends to a holder about one of its keys. */
export interface KeyClaim {
  readonly key: string;
  readonly owner: Owner;
  /** The version of the write, if the host knows it. */
  readonly version?: string | undefined;
  readonly release: boolean;
}

interface RemoteKey {
  readonly bucket: BucketName;
  readonly key: string;
  readonly owner: LocalOwner;
  readonly version: string | undefined;
  readonly keepUntil: number;
}

/**
 * Tracks this host's ephemeral keys in the buckets that it does not serve. Its heartbeats reach every peer,
 * so these keys survive a handover and the failure of a holder. The host cannot see them change. It therefore
 * asks a holder to release the keys of closed owners, and to check the other keys, a few in each round.
 */
export class RemoteKeys {
  size = 0;
  /** Runs `EphemeralService.checkClaims` at a holder. The composition root sets it. */
  checkClaims: (bucket: BucketName, claims: readonly KeyClaim[]) => Promise<readonly boolean[]> = () =>
    Promise.reject(new RumeurError('BUCKET_UNAVAILABLE', 'this peer cannot forward calls'));
  readonly #share: FairShare;
  /** The key that was checked longest ago comes first. */
  readonly #byBucket = new Map<BucketName, Set<RemoteKey>>();
  readonly #byOwner = new WeakMap<LocalOwner, Map<string, RemoteKey>>();
  readonly #rounds = new Map<BucketName, Promise<void>>();
  #timer: NodeJS.Timeout | undefined;

  constructor(share: FairShare) {
    this.#share = share;
  }

  count(owner: LocalOwner): number {
    return this.#byOwner.get(owner)?.size ?? 0;
  }

  has(owner: LocalOwner, id: string): boolean {
    return this.#byOwner.get(owner)?.has(id) === true;
  }

  add(owner: LocalOwner, bucket: BucketName, key: string, version?: string): void {
    const keepUntil = version === undefined ? performance.now() + UNKNOWN_WRITE_MS : 0;
    const added = { bucket, key, owner, version, keepUntil };
    const owned = this.#byOwner.getOrInsertComputed(owner, () => new Map<string, RemoteKey>());
    const previous = owned.get(toKeyId(added));
    if (previous) this.#remove(previous);
    owned.set(toKeyId(added), added);
    owner.markHeld(added);
    this.#byBucket.getOrInsertComputed(bucket, () => new Set()).add(added);
    this.#charge(owner, 1);
  }

  #remove(removed: RemoteKey): void {
    const keys = this.#byBucket.get(removed.bucket);
    if (!keys?.has(removed)) return;
    keys.delete(removed);
    if (keys.size === 0) this.#byBucket.delete(removed.bucket);
    this.#byOwner.get(removed.owner)?.delete(toKeyId(removed));
    removed.owner.markLost(removed);
    this.#charge(removed.owner, -1);
  }

  #charge({ callerId }: LocalOwner, count: number): void {
    this.#share.charge(callerId, count);
    this.size += count;
    if (this.size === 0) this.stop();
    else this.#timer ??= setInterval(() => void this.sync(), INTERVAL_MS).unref();
  }

  /** Starts a round for each bucket that has none. It never rejects. */
  sync(): Promise<unknown> {
    for (const bucket of this.#byBucket.keys()) {
      if (this.#rounds.has(bucket)) continue;
      const round = this.#runRound(bucket).finally(() => this.#rounds.delete(bucket));
      this.#rounds.set(bucket, round);
    }
    return Promise.all(this.#rounds.values());
  }

  /** Like `sync`, but also covers the owners that closed during a running round. */
  flush(): Promise<unknown> {
    return this.sync().then(() => this.sync());
  }

  async #runRound(bucket: BucketName): Promise<void> {
    const all = [...(this.#byBucket.get(bucket) ?? [])];
    const open = all.filter(({ owner }) => !owner.isClosed).slice(0, MAX_CLAIMS);
    const closed = all.filter(({ owner }) => owner.isClosed);
    const due = [...closed, ...open];
    try {
      while (due.length > 0) await this.#sendClaims(bucket, due.splice(0, MAX_CLAIMS));
    } catch (thrown) {
      const { code } = toRumeurError(thrown);
      // After any other error, the next round tries again.
      if (code === 'BUCKET_UNKNOWN') {
        for (const key of all) this.#remove(key);
      }
    }
  }

  async #sendClaims(bucket: BucketName, keys: readonly RemoteKey[]): Promise<void> {
    const claims = keys.map(({ key, owner, version }) => ({
      key,
      owner: owner.id,
      version,
      release: owner.isClosed,
    }));
    const areGone = await this.checkClaims(bucket, claims);
    const queue = this.#byBucket.get(bucket);
    for (const [i, key] of keys.entries()) {
      if (areGone[i] === true && performance.now() >= key.keepUntil) {
        this.#remove(key);
      } else if (queue?.has(key)) {
        // Move the key to the end of the queue.
        queue.delete(key);
        queue.add(key);
      }
    }
  }

  stop(): void {
    clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
