import { invalidArgument, RumeurError } from '../base/errors.ts';
import { computeDigest, computeFingerprint, type Signer } from './key-fingerprint.ts';
import type { SignedRecord } from './signed-record.ts';
import { TrustState } from './trust-state.ts';
import { readRecord, type TrustStatement } from './trust-statement-schemas.ts';

/** The number of tokens that are neither expired nor revoked. No other kind of record counts against it. */
export const MAX_TOKENS = 20_000;
/**
 * The number of keys that a cluster admits over its life, including the evicted ones. A peer checks it only before
 * it signs an admission. It accepts the admissions of other peers beyond it, or the peers would diverge.
 */
export const MAX_PERMANENT_PEERS = 3000;

type RecordFilter = (by: string, statement: TrustStatement) => boolean;

/** Adds a domain separator, so that a handshake signature cannot be used as a record signature. */
const signable = (text: string): string => `rumeur statement\n${text}`;

/**
 * The set of the signed records that this peer has received. The records describe keys and tokens.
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

  /** The trusted keys and the tokens. Read it again after `version` has changed. */
  get state(): TrustState {
    if (this.#state) return this.#state;
    // Sort by id, so that every peer resolves conflicting records in the same way.
    const sorted = [...this.#records.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
    this.#state = new TrustState(this.self, sorted);
    return this.#state;
  }

  /**
   * Signs a statement and adds it. Returns the record.
   * @throws RumeurError `LIMIT_REACHED`, `ARGUMENT_INVALID`
   */
  declare(statement: TrustStatement): string {
    const { kind } = statement;
    if (kind === 'token') this.#checkTokenLimit(statement.createdAt);
    const text = JSON.stringify(statement);
    const record = { text, key: this.signer.publicKey, signature: this.signer.sign(signable(text)) };
    if (!this.add(JSON.stringify(record))) {
      throw invalidArgument(`the ${kind} record is invalid, so other members would reject it`);
    }
    this.declarations++;
    return JSON.stringify(record);
  }

  #checkTokenLimit(now: number): void {
    const { tokens, tokenTable } = this.state;
    if (tokens.size < MAX_TOKENS || tokenTable.countUnexpired(now) < MAX_TOKENS) return;
    throw new RumeurError(
      'LIMIT_REACHED',
      `this cluster has reached the limit of ${MAX_TOKENS} valid tokens`,
      {
        hint: 'revoke the tokens that are no longer used. For one token per user or session, use security.jwt, which stores nothing',
      },
    );
  }

  /**
   * Adds a record received from a peer or read from the local disk. A record from an unknown signer is
   * accepted, because the signer's admission may arrive later.
   * @returns whether the record is valid and is now in the store
   */
  add(json: string, isWanted: RecordFilter = () => true): boolean {
    const record = readRecord(json);
    if (!record) return false;
    const { text, key, signature, statement } = record;
    const by = computeFingerprint(key);
    const id = computeDigest(by + text);
    if (this.has(id)) return true;
    if (!isWanted(by, statement) || !this.signer.verify(key, signable(text), signature)) return false;
    this.addVerified({ id, by, statement, json: JSON.stringify({ text, key, signature }) });
    return true;
  }

  /** Adds a record that another store has already verified. */
  addVerified(record: SignedRecord): void {
    if (this.has(record.id)) return;
    this.#records.set(record.id, record);
    if (!this.#state?.tryAdd(record)) this.#state = undefined;
    this.version++;
    this.#onChanged();
  }

  /** Removes records that other records have made redundant. Each peer decides this for itself. */
  discard(records: readonly SignedRecord[]): void {
    const sizeBefore = this.size;
    for (const { id } of records) this.#records.delete(id);
    if (this.size === sizeBefore) return;
    this.#state = undefined;
    this.version++;
    this.#onChanged();
  }
}
