import type { Owner } from '../../model/entry-metadata.ts';
import type { EphemeralKey } from './ephemeral-key-index.ts';
import { toUserName } from '../../model/placement/stored-names.ts';

/** The maximum number of ephemeral keys of one client connection. */
export const MAX_KEYS_PER_CLIENT = 10_000;

type KeyName = Pick<EphemeralKey, 'bucket' | 'key'>;

export const toKeyId = ({ bucket, key }: KeyName): string => `${toUserName(bucket)}/${key}`;

/** An owner that this peer hosts: a client connection, or the embedded library. */
export class LocalOwner {
  readonly id: Owner;
  /** Owners with the same caller id share one limit. The embedded library has no caller id. */
  readonly callerId: string | undefined;
  readonly keys = new Set<EphemeralKey>();
  /** The ids of new keys whose writes are not applied yet. */
  readonly pending = new Set<string>();
  isClosed = false;
  /** The ids of the keys that were replaced or deleted. */
  readonly #lost = new Set<string>();

  constructor(id: Owner, callerId: string | undefined) {
    this.id = id;
    this.callerId = callerId;
  }

  get isEmbedded(): boolean {
    return this.callerId === undefined;
  }

  add(added: EphemeralKey): void {
    this.keys.add(added);
    this.markHeld(added);
  }

  markHeld(held: KeyName): void {
    this.pending.delete(toKeyId(held));
    this.#lost.delete(toKeyId(held));
  }

  /** Records a key that the client must not recreate. The embedded library never recreates keys. */
  markLost(lost: KeyName): void {
    if (!this.isEmbedded && this.#lost.size < MAX_KEYS_PER_CLIENT) this.#lost.add(toKeyId(lost));
  }

  /** Returns the keys that were lost since the previous call. */
  takeLost(): string[] {
    const lost = [...this.#lost];
    this.#lost.clear();
    return lost;
  }
}
