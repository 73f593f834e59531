import { RumeurError } from '../base/errors.js';
import { computeDigest, computeFingerprint, type Signer } from './key-fingerprint.js';
import { type SignedRecord, TrustState } from './trust-state.js';
import { readRecord, type TrustStatement } from './trust-statement-schemas.js';

/**
 * Once the store has this many records, the local peer stops issuing admissions and client tokens. The limit
 * exists because all records are verified at every startup. Evictions and revocations are still allowed.
 */
export const MAX_TRUST_RECORDS = 20_000;

function isRefusedWhenFull(statement: TrustStatement): boolean {
  if (statement.kind === 'catalog') return statement.subject.kind !== 'delete';
  return statement.kind === 'admit' || statement.kind === 'token';
}

/** Adds a domain separator, so that a handshake signature cannot be used as a record signature. */
const signable = (says: string): string => `rumeur record\n${says}`;

/**
 * The set of the signed records that this peer has received. The records describe members and tokens.
 */
export class TrustStore {
  /** The fingerprint of the local peer's public key. */
  readonly self: string;
  readonly signer: Signer;
  /** The number of successful `declare` calls, including repeated statements. */
  declarations = 0;
  /** Increases whenever a record is added or discarded. */
  version = 0;
  readonly #records = new Map<string, SignedRecord>();
  readonly #countsBySigner = new Map<string, number>();
  readonly #onChanged: () => void;
  #state: TrustState | undefined;

  /**
   * @param stored the stored records, as JSON. Invalid records are skipped.
   * @param onChanged called whenever a record is added or discarded after construction
   */
  constructor(signer: Signer, stored: Iterable<string> = [], onChanged: () => void = () => undefined) {
    this.signer = signer;
    this.self = computeFingerprint(signer.publicKey);
    // The stored records are not reported.
    this.#onChanged = () => undefined;
    for (const json of stored) this.add(json);
    this.#onChanged = onChanged;
  }

  /** The records, in order of arrival. */
  get records(): readonly SignedRecord[] {
    return [...this.#records.values()];
  }

  get size(): number {
    return this.#records.size;
  }

  get(id: string): SignedRecord | undefined {
    return this.#records.get(id);
  }

  /** Whether `json` is the stored record `id`. A statement that was signed twice has two valid signatures. */
  isRecord(id: string, json: string): boolean {
    if (this.get(id)?.json === json) return true;
    return new TrustStore(this.signer, [json]).has(id);
  }

  has(id: string): boolean {
    return this.#records.has(id);
  }

  /** The cluster members and client tokens. The result is cached until a record is added. */
  get state(): TrustState {
    this.#state ??= this.evaluateWith([]);
    return this.#state;
  }

  /** Returns the state that the store would have with further records. */
  evaluateWith(more: readonly SignedRecord[]): TrustState {
    // Sort by id, so that every peer resolves conflicting records in the same way.
    const sorted = [...this.#records.values(), ...more].sort((a, b) => (a.id < b.id ? -1 : 1));
    return new TrustState(this.self, sorted);
  }

  /**
   * The addresses of the peers that invited this peer. Used to rejoin the cluster if no other address is
   * known.
   */
  get inviters(): string[] {
    const { state, self } = this;
    const urls: string[] = [];
    for (const { by, statement } of state.all('admit')) {
      if (by !== self || statement.url === undefined) continue;
      if (state.isMember(statement.subject)) urls.push(statement.url);
    }
    return urls;
  }

  /** @throws RumeurError `FORBIDDEN` if the local peer has the role `member` */
  checkAdmin(): void {
    if (this.state.isRestricted) {
      throw new RumeurError('FORBIDDEN', 'this peer has the role "member", so it cannot change the cluster', {
        hint: 'run the command at a peer with the role "admin"; getPeers shows the roles',
      });
    }
  }

  /**
   * Signs a statement and adds it. Returns the record.
   * @throws RumeurError `OVERLOADED`, `ARGUMENT_INVALID`
   */
  declare(statement: TrustStatement): string {
    const { kind } = statement;
    if (isRefusedWhenFull(statement) && this.size >= MAX_TRUST_RECORDS) {
      throw new RumeurError(
        'OVERLOADED',
        `this cluster has reached the limit of ${MAX_TRUST_RECORDS} member, token and bucket records`,
        {
          hint: 'records are never deleted: move the data to a new cluster, and create one token per program instead of one per session',
        },
      );
    }
    const says = JSON.stringify(statement);
    const record = { says, key: this.signer.publicKey, signature: this.signer.sign(signable(says)) };
    if (!this.add(JSON.stringify(record))) {
      throw new RumeurError(
        'ARGUMENT_INVALID',
        `the ${kind} record is invalid, so other members would reject it`,
      );
    }
    this.declarations++;
    return JSON.stringify(record);
  }

  /**
   * Adds a record received from a member or read from the local disk. A record from an unknown signer is
   * accepted, because the signer's admission may arrive later.
   * @returns whether the record is valid and is now in the store
   */
  add(json: string, isWanted: (by: string, statement: TrustStatement) => boolean = () => true): boolean {
    const record = readRecord(json);
    if (!record) return false;
    const { says, key, signature, statement } = record;
    const by = computeFingerprint(key);
    const id = computeDigest(by + says);
    if (this.has(id)) return true;
    if (!isWanted(by, statement) || !this.signer.verify(key, signable(says), signature)) return false;
    this.#countsBySigner.set(by, this.countSignedBy(by) + 1);
    this.#records.set(id, { id, by, statement, json: JSON.stringify({ says, key, signature }) });
    this.#state = undefined;
    this.version++;
    this.#onChanged();
    return true;
  }

  /** Removes records that other records have made redundant. Each peer decides this for itself. */
  discard(records: readonly SignedRecord[]): void {
    const sizeBefore = this.size;
    for (const { id, by } of records) {
      if (this.#records.delete(id)) this.#countsBySigner.set(by, this.countSignedBy(by) - 1);
    }
    if (this.size === sizeBefore) return;
    this.#state = undefined;
    this.version++;
    this.#onChanged();
  }

  countSignedBy(key: string): number {
    return this.#countsBySigner.get(key) ?? 0;
  }

  /**
   * Adds a chain of admissions received from an untrusted peer. Stops at the first admission that is not
   * signed by a known member. An attacker can therefore add no records, and can trigger at most one signature
   * check.
   */
  addAdmissionPath(path: readonly string[]): void {
    // Reject admissions signed by a public key that was evicted from the cluster, even if the eviction lists
    // them in `kept`. An attacker who stole the private key could have signed both the admission and the
    // eviction, and then withheld the admission until now.
    const isAdmissionByAdmin = (by: string, { kind }: TrustStatement): boolean =>
      kind === 'admit' && this.state.getRole(by) === 'admin';
    for (const json of path) {
      const isStored = this.add(json, isAdmissionByAdmin);
      if (!isStored) return;
    }
  }
}
