import { RumeurError } from '../base/errors.js';
import {
  computeCheckpointId,
  findNewestCheckpoint,
  isNewerCheckpoint,
  toCheckpointHead,
} from './checkpoint.js';
import { computeDigest, computeFingerprint, type Signer } from './key-fingerprint.js';
import { hasKind, type SignedRecord } from './signed-record.js';
import { getTokenSerial } from './token-table.js';
import { TrustState } from './trust-state.js';
import {
  type CheckpointRef,
  readRecord,
  type StatementOf,
  type TrustStatement,
} from './trust-statement-schemas.js';

/** The number of tokens that are neither expired nor revoked. No other kind of record counts against it. */
export const MAX_TOKENS = 20_000;

type PresenceChanges = Pick<
  StatementOf<'presence'>,
  'at' | 'lateAt' | 'oldRecords' | 'checkpoint' | 'deferred'
>;
type RecordFilter = (by: string, statement: TrustStatement, id: string) => boolean;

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
  /** The keys in `security.trustedPeers`. Their evictions are never forgotten. */
  listedKeys: readonly string[] = [];
  readonly #records = new Map<string, SignedRecord>();
  /** The number of records by signer and kind. */
  readonly #counts = new Map<string, number>();
  #offered: CheckpointRef | undefined;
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

  /** The cluster members and client tokens. Read it again after `version` has changed. */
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

  /** Whether a sweep has ever found this peer in sync with its neighbours. */
  get hasSynced(): boolean {
    return this.state.presences.get(this.self)?.statement.at !== undefined;
  }

  /** The checkpoint that this peer adopts without a check, as soon as it has the record. */
  get offeredCheckpoint(): CheckpointRef | undefined {
    const { state } = this;
    const recorded = state.listAdmissionsBy(this.self).map(({ statement }) => statement.offered);
    const newest = findNewestCheckpoint([this.#offered, ...recorded]);
    return newest && isNewerCheckpoint(newest, state.checkpoint?.statement) ? newest : undefined;
  }

  offerCheckpoint(checkpoint: CheckpointRef): void {
    this.#offered = findNewestCheckpoint([this.#offered, checkpoint]);
  }

  /** Signs a presence record that differs from the last one by `changes`. */
  renewPresence(changes: PresenceChanges): void {
    const { state, self } = this;
    const last = state.presences.get(self)?.statement;
    const listed = state.isRestricted ? [] : this.listedKeys.filter((key) => state.isEvicted(key));
    const serial = (last?.serial ?? 0) + 1;
    const checkpoint = state.checkpoint?.statement.subject;
    this.declare({ ...last, kind: 'presence', subject: self, serial, checkpoint, listed, ...changes });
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
   * @throws RumeurError `LIMIT_REACHED`, `ARGUMENT_INVALID`
   */
  declare(statement: TrustStatement): string {
    const { kind } = statement;
    if (kind === 'token') this.#checkTokenLimit(statement.createdAt);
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
   * Adds a record received from a member or read from the local disk. A record from an unknown signer is
   * accepted, because the signer's admission may arrive later.
   * @returns whether the record is valid and is now in the store
   */
  add(json: string, isWanted: RecordFilter = () => true): boolean {
    const record = readRecord(json);
    if (!record) return false;
    const { says, key, signature, statement } = record;
    const by = computeFingerprint(key);
    const id = computeDigest(by + says);
    if (this.has(id)) return true;
    if (!isWanted(by, statement, id) || !this.signer.verify(key, signable(says), signature)) return false;
    if (!this.#isConsistent(statement)) return false;
    this.addVerified({ id, by, statement, json: JSON.stringify({ says, key, signature }) });
    return true;
  }

  /** Adds a record that another store has already verified. */
  addVerified(record: SignedRecord): void {
    if (this.has(record.id)) return;
    this.#records.set(record.id, record);
    this.#count(record, 1);
    if (!this.#state?.tryAdd(record)) this.#state = undefined;
    this.version++;
    this.#onChanged();
  }

  #isConsistent(statement: TrustStatement): boolean {
    if (statement.kind === 'checkpoint') {
      return statement.subject === computeCheckpointId(toCheckpointHead(statement));
    }
    if (statement.kind !== 'purge') return true;
    const proof = new TrustStore(this.signer);
    proof.add(statement.last, (by, { kind }) => kind === 'token' && by === statement.subject);
    return proof.records.some(
      (last) => hasKind(last, 'token') && getTokenSerial(last.statement) === statement.upTo,
    );
  }

  /** Removes records that other records have made redundant. Each peer decides this for itself. */
  discard(records: readonly SignedRecord[]): void {
    const sizeBefore = this.size;
    for (const record of records) {
      if (this.#records.delete(record.id)) this.#count(record, -1);
    }
    if (this.size === sizeBefore) return;
    this.#state = undefined;
    this.version++;
    this.#onChanged();
  }

  countSignedBy(key: string, kind: TrustStatement['kind']): number {
    return this.#counts.get(key + kind) ?? 0;
  }

  #count({ by, statement: { kind } }: SignedRecord, change: number): void {
    const count = this.countSignedBy(by, kind) + change;
    if (count === 0) this.#counts.delete(by + kind);
    else this.#counts.set(by + kind, count);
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
