import { getOrCreate } from '../base/collections.js';
import type { CatalogStatement } from '../placement/statements.js';
import { Checkpoint, type CheckpointStatement, findNewestCheckpoint } from './checkpoint.js';
import { computeDigest } from './key-fingerprint.js';
import type { PeerAccess, PeerRole } from './role.js';
import { findOldestRoot, rankAdmins } from './seniority.js';
import { compareNewestFirst, hasKind, type RecordOf, type SignedRecord } from './signed-record.js';
import { TokenTable } from './token-table.js';
import type { ClusterRoot, SettledKey, TrustStatement, StatementOf } from './trust-statement-schemas.js';

type AdmissionRecord = RecordOf<'admit'>;
export type TokenStatement = StatementOf<'token'>;

type EvictionRecord = SignedRecord<StatementOf<'evict'>>;
/** Maps each key to the admission that leads to it. The key at which a walk starts has none. */
type Reached = ReadonlyMap<string, AdmissionRecord | undefined>;

/** Of several keys that declare one peer id, the one with the highest weight gets it. */
const CLAIM_WEIGHTS = { admin: 2, member: 1, evicted: 0 } as const;
/** The signer of the admissions that stand for the keys of the checkpoint. It cannot be evicted. */
export const BY_CHECKPOINT = 'checkpoint';
const NO_LABELS: PeerAccess['labels'] = {};

/**
 * The members, roles, client tokens and bucket definitions, computed from a set of signed records. The result
 * does not depend on the order of the records or on the time, so peers with the same records agree.
 *
 * A key is an admin if a chain of admin admissions leads to it from the local key. These admissions are
 * mutual, so all peers find the same admins. A key has the role `member` if an admin has admitted it as one.
 * The statements of such a key count only for itself: its peer ids and its own eviction.
 *
 * A record of an evicted key stays valid only if every eviction of that key lists it. Evictions apply in the
 * order of their signers' seniority. See docs/internals/security.md.
 *
 * The checkpoint that the local key has adopted replaces the old admissions. No other checkpoint has an effect.
 */
export class TrustState {
  /** The name of each other peer of the cluster, in either role, by fingerprint. */
  readonly members = new Map<string, string>();
  /** The unrevoked tokens by digest, including expired tokens. */
  readonly tokens: ReadonlyMap<string, TokenStatement>;
  readonly tokenTable: TokenTable;
  /** The stored checkpoints by id, and the one that the local key has adopted. */
  readonly checkpoints = new Map<string, CheckpointStatement>();
  readonly checkpoint: Checkpoint | undefined;
  /** The newest presence record of each key that was ever admitted. */
  readonly presences = new Map<string, RecordOf<'presence'>>();
  readonly evictionRecords: readonly EvictionRecord[];
  /** The valid statements about buckets. An eviction can remove statements from this list. */
  readonly catalog: readonly CatalogStatement[];
  readonly catalogRecords: readonly SignedRecord<StatementOf<'catalog'>>[];
  /** The key from which this peer counts seniority. It is undefined until the first admission. */
  readonly root: ClusterRoot | undefined;
  readonly #self: string;
  /** Maps each peer id to the key that declared it, or to `undefined` if the claim is disputed. */
  readonly #keys = new Map<string, string | undefined>();
  readonly #records: SignedRecord[] = [];
  readonly #byKind = new Map<string, SignedRecord[]>();
  readonly #admissionsOfSelf: AdmissionRecord[] = [];
  readonly #admissionsBy = new Map<string, AdmissionRecord[]>();
  readonly #oldAdmissionsBy = new Map<string, AdmissionRecord[]>();
  readonly #forgottenEvictions = new Map<string, EvictionRecord[]>();
  /** For each evicted key, the ids of its records that stay valid. */
  readonly #kept = new Map<string, ReadonlySet<string>>();
  /**
   * For each evicted key, the admins whose admissions by it stay valid. This is a separate map, because a stolen
   * key could admit the id of a withheld record as if it were a key.
   */
  readonly #keptAdmins = new Map<string, ReadonlySet<string>>();
  readonly #everAdmitted: Reached;
  /** The keys that were ever admins, including the evicted ones. */
  readonly #everAdmins: ReadonlySet<string>;
  /** The admins, including the evicted ones whose admission is valid. */
  #admins: ReadonlySet<string>;
  #reached: Reached;
  readonly #bans: readonly StatementOf<'evict'>[];
  /** The latest valid invitation of each key. */
  readonly #invitations = new Map<string, StatementOf<'admit'>>();
  /** The keys that any eviction names, even an invalid one. */
  readonly #evictionSubjects = new Set<string>();
  #hash: string | undefined;

  constructor(self: string, records: readonly SignedRecord[]) {
    this.#self = self;
    for (const record of records) this.#index(record);
    for (const { statement } of this.all('checkpoint')) this.checkpoints.set(statement.subject, statement);
    this.checkpoint = this.#findAdopted();
    const admissions = this.#indexAdmissions();
    const ownRoots = this.listAdmissionsBy(self).map(({ statement }) => statement.root);
    this.root = this.checkpoint?.statement.root ?? findOldestRoot(ownRoots);
    this.#everAdmitted = this.#walk();
    this.#everAdmins = this.#listAdmins(this.#everAdmitted);
    this.#indexOldRecords();
    const banned = [...(this.checkpoint?.banned ?? [])];
    const bans = banned.map((subject): StatementOf<'evict'> => ({ kind: 'evict', subject, kept: [] }));
    for (const ban of bans) this.#evict(ban);
    this.#reached = this.#everAdmitted;
    this.#admins = this.#everAdmins;
    this.evictionRecords = this.#applyEvictions();
    this.#bans = bans;
    for (const [key, admission] of this.#reached) {
      if (admission && !this.isEvicted(key)) this.members.set(key, admission.statement.name);
    }
    for (const record of admissions) {
      const { statement } = record;
      const { subject, labels, at = 0 } = statement;
      // Only an invitation has labels.
      if (!labels || !this.isValid(record)) continue;
      if (at >= this.getInvitationTime(subject)) this.#invitations.set(subject, statement);
    }
    this.catalogRecords = this.#listValid('catalog');
    this.catalog = this.catalogRecords.map(({ statement }) => statement.subject);
    this.tokenTable = new TokenTable(this.all('purge').filter((record) => this.wasSignedByAdmin(record)));
    this.tokens = this.tokenTable.active;
    for (const record of records) this.#apply(record);
    this.#resolvePeerIds();
  }

  /**
   * Adds a record in place, if it changes neither the members nor the buckets.
   * @returns false if the caller must compute a new state instead
   */
  tryAdd(record: SignedRecord): boolean {
    // The local presence record selects the checkpoint.
    if (hasKind(record, 'presence') && record.by === this.#self) return false;
    if (!this.#apply(record)) return false;
    this.#index(record);
    this.#hash = undefined;
    return true;
  }

  /** @returns whether the record is of a kind that can be applied on its own */
  #apply(record: SignedRecord): boolean {
    if (hasKind(record, 'token')) {
      if (this.isValid(record)) this.tokenTable.add(record);
      return true;
    }
    if (hasKind(record, 'revoke')) {
      if (this.wasSignedByAdmin(record)) this.tokenTable.revoke(record.statement);
      return true;
    }
    if (!hasKind(record, 'presence')) return false;
    const known = this.presences.get(record.by);
    const isNewest = !known || compareNewestFirst(record, known) < 0;
    if (isNewest && this.wasAdmitted(record.by)) this.presences.set(record.by, record);
    return true;
  }

  #index(record: SignedRecord): void {
    this.#records.push(record);
    getOrCreate(this.#byKind, record.statement.kind, () => []).push(record);
  }

  #findAdopted(): Checkpoint | undefined {
    const own = this.all('presence').filter(({ by }) => by === this.#self);
    const adopted = own.map(({ statement }) => this.checkpoints.get(statement.checkpoint ?? ''));
    const newest = findNewestCheckpoint(adopted);
    return newest && new Checkpoint(newest);
  }

  /** Indexes the admissions that count, and returns them. */
  #indexAdmissions(): AdmissionRecord[] {
    const { checkpoint } = this;
    const settled = checkpoint?.statement.keys.map(toAdmission) ?? [];
    const signed = this.all('admit').filter(({ by, statement }) => !checkpoint?.replaces(by, statement));
    const admissions = [...settled, ...signed];
    for (const record of admissions) {
      getOrCreate(this.#admissionsBy, record.by, () => []).push(record);
      if (record.statement.subject === this.#self) this.#admissionsOfSelf.push(record);
    }
    return admissions;
  }

  #indexOldRecords(): void {
    for (const record of this.all('admit')) {
      const { at = 0 } = record.statement;
      if (at <= this.cutoff) getOrCreate(this.#oldAdmissionsBy, record.by, () => []).push(record);
    }
    for (const record of this.all('evict')) {
      if (this.#isCurrent(record)) continue;
      getOrCreate(this.#forgottenEvictions, record.statement.subject, () => []).push(record);
    }
  }

  /** An old eviction of a forgotten key has no effect, because other peers may have discarded it. */
  #isCurrent({ statement: { subject, at = 0 } }: EvictionRecord): boolean {
    return at > this.cutoff || this.wasAdmitted(subject);
  }

  /** Lists the stored admissions by a key that are dated up to the cutoff. Membership proofs may need them. */
  listOldAdmissionsBy(key: string): readonly AdmissionRecord[] {
    return this.#oldAdmissionsBy.get(key) ?? [];
  }

  /** Lists the stored evictions of a forgotten key. Only membership proofs use them. */
  listForgottenEvictions(key: string): readonly EvictionRecord[] {
    return this.#forgottenEvictions.get(key) ?? [];
  }

  /**
   * A digest of the members and the tokens, and of the admissions, evictions and bucket statements that the
   * current admins have signed. It is equal at peers that are in sync.
   */
  get hash(): string {
    if (this.#hash !== undefined) return this.#hash;
    const keys = [this.#self, ...this.members.keys()].map(
      (key) => `${key} ${this.getRole(key)} ${this.getInvitationTime(key)}`,
    );
    const voidable = [...this.listValidAdmissions(), ...this.evictionRecords, ...this.catalogRecords];
    const signed = voidable.filter(({ by }) => this.getRole(by) === 'admin').map(({ id }) => id);
    this.#hash = computeDigest([...keys, ...this.tokens.keys(), ...signed].sort().join());
    return this.#hash;
  }

  /** The bans and the valid evictions that clients must apply, together with `listKnownKept`. */
  get evictions(): StatementOf<'evict'>[] {
    return [...this.#bans, ...this.evictionRecords.map(({ statement }) => statement)];
  }

  /** The cutoff of the adopted checkpoint, or -1. New admissions and evictions must have a later date. */
  get cutoff(): number {
    return this.checkpoint?.statement.cutoff ?? -1;
  }

  /** Whether another key has admitted the local key. No key admits a temporary peer that has a credential. */
  get isAdmitted(): boolean {
    return this.#admissionsOfSelf.length > 0;
  }

  all<K extends TrustStatement['kind']>(kind: K): readonly RecordOf<K>[] {
    return (this.#byKind.get(kind) ?? []) as RecordOf<K>[];
  }

  /**
   * Returns the public key whose holder has declared this peer id. Returns `undefined` if no key or several
   * keys have declared the id.
   */
  findKey(peer: string): string | undefined {
    return this.#keys.get(peer);
  }

  /** Returns the checkpoint that a key has adopted, if it is stored. */
  findCheckpointOf(key: string): CheckpointStatement | undefined {
    return this.checkpoints.get(this.presences.get(key)?.statement.checkpoint ?? '');
  }

  isEvicted(key: string): boolean {
    return this.#kept.has(key);
  }

  isMember(key: string): boolean {
    return this.#reached.has(key) && !this.isEvicted(key);
  }

  /** Returns `undefined` for a key that is unknown or evicted. */
  getRole(key: string): PeerRole | undefined {
    if (this.isMember(key)) return this.#admins.has(key) ? 'admin' : 'member';
    return undefined;
  }

  /** Returns the labels of the key's latest invitation. */
  getLabels(key: string): PeerAccess['labels'] {
    return this.#invitations.get(key)?.labels ?? NO_LABELS;
  }

  getInvitationTime(key: string): number {
    return this.#invitations.get(key)?.at ?? 0;
  }

  /** Whether the local peer has the role `member`. An eviction does not change the result. */
  get isRestricted(): boolean {
    return !this.#admins.has(this.#self);
  }

  /**
   * Lists the records of all keys that were ever admitted. The admission of a signer precedes its records.
   */
  listInOrder(): SignedRecord[] {
    const bySigner = new Map<string, SignedRecord[]>();
    for (const key of this.#everAdmitted.keys()) bySigner.set(key, []);
    const inherited: SignedRecord[] = [];
    for (const record of this.#records) {
      if (this.isInherited(record)) inherited.push(record);
      else if (!hasKind(record, 'checkpoint')) bySigner.get(record.by)?.push(record);
    }
    // The adopted checkpoint admits the first signers.
    const isAdopted = ({ statement }: RecordOf<'checkpoint'>): boolean =>
      statement === this.checkpoint?.statement;
    const adopted = this.all('checkpoint').filter(isAdopted);
    const others = this.all('checkpoint').filter((record) => !isAdopted(record));
    return [...adopted, ...[...bySigner.values()].flat(), ...others, ...inherited];
  }

  /** Lists the admissions by admins that no eviction has voided, and those that stand for the checkpoint. */
  listValidAdmissions(): AdmissionRecord[] {
    const admissions = [BY_CHECKPOINT, ...this.#admins].flatMap((key) => this.listAdmissionsBy(key));
    return admissions.filter((record) => this.isFollowed(record));
  }

  /** Returns the rank of each admin, counted from the checkpoint or else from `root`. */
  computeRanks(root = this.root): Map<string, number> {
    const known = new Map<string, number>();
    if (root && !this.checkpoint) known.set(root.key, 0);
    for (const { subject, rank } of this.checkpoint?.statement.keys ?? []) {
      if (rank !== undefined) known.set(subject, rank);
    }
    return rankAdmins(known, this.#admissionsBy);
  }

  /** Whether the checkpoint lists a record: one of a forgotten key that stays valid, or a replaced admission. */
  isInherited({ id }: Pick<SignedRecord, 'id'>): boolean {
    return this.checkpoint?.records.has(id) ?? false;
  }

  /** Whether the signer is or was an admin. That is enough to end a token, so an eviction revives none. */
  wasSignedByAdmin(record: SignedRecord): boolean {
    return this.#everAdmins.has(record.by) || this.isInherited(record);
  }

  wasAdmitted(key: string): boolean {
    return this.#everAdmitted.has(key);
  }

  wasAdmin(key: string): boolean {
    return this.#everAdmins.has(key);
  }

  /** Whether the key is in the cluster although an admin has signed an eviction of it. */
  isReinstated(key: string): boolean {
    return this.#evictionSubjects.has(key) && this.isMember(key);
  }

  /** Builds a statement that evicts the key `subject`. The valid records that it has signed stay valid. */
  buildEviction(subject: string, now = 0): StatementOf<'evict'> {
    const kept = new Set<string>();
    // A cluster fingerprint from the evicted peer reaches the other admins through its checkpoint.
    const adopted = this.presences.get(subject)?.statement.checkpoint ?? '';
    // A stolen key could name a second key or a withheld record instead.
    const isCheckpoint = this.checkpoints.has(adopted) || this.checkpoint?.includes(adopted);
    if (isCheckpoint && this.#admins.has(subject)) kept.add(adopted);
    for (const { by, statement } of this.listValidAdmissions()) {
      if (by === BY_CHECKPOINT) continue;
      if (by === subject) {
        if (statement.role !== 'member') kept.add(statement.subject);
      } else if (statement.subject === subject) {
        // Admissions are mutual, so `subject` has also signed one for this admin. It must stay valid, even if
        // it has not reached the local peer yet.
        kept.add(by);
      }
    }
    // Peers and clients that lack the checkpoint still need the admissions that it lists. Others may be backdated.
    const listed = this.listOldAdmissionsBy(subject).filter((admission) => this.isInherited(admission));
    for (const { statement } of listed.filter(admitsAdmin)) kept.add(statement.subject);
    const records = this.#records.filter((record) => record.by === subject && this.isValid(record));
    const at = Math.max(now, this.cutoff + 1);
    return { kind: 'evict', subject, kept: [...kept].sort(), records: records.map(({ id }) => id), at };
  }

  /** Whether the adoption of a checkpoint by `key` survives the evictions of that key, if there are any. */
  keepsAdoption(key: string, checkpointId: string): boolean {
    if (!this.isEvicted(key)) return true;
    const isKnown = this.checkpoint?.includes(checkpointId) ?? false;
    return isKnown && this.#keepsAdmin(key, checkpointId);
  }

  /**
   * Lists the known keys and checkpoints in `kept`. An attacker with a member's key can get a second key into
   * `kept`, by evicting the stolen key itself, and admit that key later. Peers reject that
   * admission in `addAdmissionPath`, but a client cannot know when it was signed.
   */
  listKnownKept(eviction: StatementOf<'evict'>): string[] {
    const admissions = this.listAdmissionsBy(eviction.subject);
    const admitted = new Set(admissions.map(({ statement }) => statement.subject));
    return eviction.kept.filter(
      (key) => admitted.has(key) || this.#admins.has(key) || this.checkpoint?.includes(key),
    );
  }

  /** Applies the evictions, beginning with the most senior signer, and returns the valid ones. */
  #applyEvictions(): EvictionRecord[] {
    const current = this.all('evict').filter((record) => this.#isCurrent(record));
    // Any key may evict itself, but only an admin may evict another key.
    const all = current.filter((record) =>
      isRetirement(record) ? this.#everAdmitted.has(record.by) : this.#everAdmins.has(record.by),
    );
    if (all.length === 0) return [];
    const valid: EvictionRecord[] = [];
    for (const group of this.#groupBySeniority(all)) {
      // A key that has evicted itself cannot evict another key later, however senior it is.
      const retirements = this.#applyTogether(group.filter(isRetirement));
      const ofOtherKeys = this.#applyTogether(group.filter((record) => !isRetirement(record)));
      valid.push(...retirements, ...ofOtherKeys);
    }
    for (const { statement } of all) this.#evictionSubjects.add(statement.subject);
    return valid;
  }

  /** Groups evictions by the rank of their signers, the most senior first. */
  #groupBySeniority(evictions: readonly EvictionRecord[]): EvictionRecord[][] {
    const ranks = this.computeRanks();
    const byRank = new Map<number, EvictionRecord[]>();
    for (const record of evictions) {
      const rank = ranks.get(record.by) ?? Number.MAX_VALUE;
      getOrCreate(byRank, rank, () => []).push(record);
    }
    const sorted = [...byRank].sort(([rankA], [rankB]) => rankA - rankB);
    return sorted.map(([, group]) => group);
  }

  /** Judges all evictions before it applies any, so their order has no effect. Returns the valid ones. */
  #applyTogether(evictions: readonly EvictionRecord[]): EvictionRecord[] {
    if (evictions.length === 0) return [];
    const valid = evictions.filter((record) => {
      const mayEvict = isRetirement(record) || this.#admins.has(record.by);
      return mayEvict && this.#keeps(record.by, record.id);
    });
    for (const { statement } of valid) this.#evict(statement);
    // Most evictions void no admission. A walk after each of them would take quadratic time.
    const admissions = valid.flatMap(({ statement }) => this.listAdmissionsBy(statement.subject));
    if (admissions.some((record) => !this.isFollowed(record))) {
      this.#reached = this.#walk();
      this.#admins = this.#listAdmins(this.#reached);
    }
    return valid;
  }

  #evict({ subject, kept, records = [] }: StatementOf<'evict'>): void {
    // A second eviction of a key cannot keep what the first has voided.
    const ids = records.filter((id) => this.#keeps(subject, id));
    const admins = kept.filter((admin) => this.#keepsAdmin(subject, admin));
    this.#kept.set(subject, new Set(ids));
    this.#keptAdmins.set(subject, new Set(admins));
  }

  listAdmissionsBy(key: string): readonly AdmissionRecord[] {
    return this.#admissionsBy.get(key) ?? [];
  }

  /** Whether a record that `by` has signed survives the evictions of that key, if there are any. */
  #keeps(by: string, id: string): boolean {
    return this.#kept.get(by)?.has(id) ?? true;
  }

  #keepsAdmin(by: string, admin: string): boolean {
    return this.#keptAdmins.get(by)?.has(admin) ?? true;
  }

  isValid({ by, id }: SignedRecord): boolean {
    if (by === BY_CHECKPOINT || this.isInherited({ id })) return true;
    return this.#admins.has(by) && this.#keeps(by, id);
  }

  #listValid<K extends TrustStatement['kind']>(kind: K): SignedRecord<StatementOf<K>>[] {
    return this.all(kind).filter((record) => this.isValid(record));
  }

  /** Whether an admission survives the evictions of its signer, so that `#walk` may follow it. */
  isFollowed({ by, id, statement }: AdmissionRecord): boolean {
    // An eviction lists the admission of a `member` by its id, and that of an admin by its subject.
    if (statement.role === 'member') return this.#keeps(by, id);
    return this.#keepsAdmin(by, statement.subject);
  }

  /** Gives a disputed peer id to an admin, then to a `member`, then to an evicted key. */
  #resolvePeerIds(): void {
    const weights = new Map<string, number>();
    for (const { by, statement } of this.all('peer')) {
      if (!this.#everAdmitted.has(by)) continue;
      const weight = CLAIM_WEIGHTS[this.getRole(by) ?? 'evicted'];
      const best = weights.get(statement.subject) ?? -Infinity;
      if (weight < best) continue;
      weights.set(statement.subject, weight);
      // Of two equal claims, neither counts.
      const isDisputed = weight === best && this.#keys.get(statement.subject) !== by;
      const owner = isDisputed ? undefined : by;
      this.#keys.set(statement.subject, owner);
    }
  }

  /** The local key is an admin, unless the other admins have admitted it only as a `member`. */
  #listAdmins(reached: Reached): Set<string> {
    const admins = new Set<string>();
    for (const [key, admission] of reached) {
      if (admission && admitsAdmin(admission)) admins.add(key);
    }
    const ofSelf = this.#admissionsOfSelf.filter(({ by }) => by === BY_CHECKPOINT || admins.has(by));
    const isAdmittedAsAdmin = ofSelf.some((record) => admitsAdmin(record) && this.isFollowed(record));
    const isAdmittedAsMember = ofSelf.some((record) => !admitsAdmin(record));
    const isOnlyMember = isAdmittedAsMember && !isAdmittedAsAdmin;
    if (!isOnlyMember) admins.add(this.#self);
    return admins;
  }

  /** Follows the admissions of the local key and of admins breadth-first. An admission as admin takes precedence. */
  #walk(): Reached {
    const admins = new Map<string, AdmissionRecord | undefined>([
      [this.#self, undefined],
      [BY_CHECKPOINT, undefined],
    ]);
    const restricted = new Map<string, AdmissionRecord>();
    // The iteration also visits the admins that it adds.
    for (const key of admins.keys()) {
      for (const admission of this.listAdmissionsBy(key)) {
        const { subject } = admission.statement;
        if (admins.has(subject) || !this.isFollowed(admission)) continue;
        if (admitsAdmin(admission)) admins.set(subject, admission);
        else restricted.set(subject, admission);
      }
    }
    const reached = new Map(admins);
    reached.delete(BY_CHECKPOINT);
    for (const [key, admission] of restricted) {
      if (!admins.has(key)) reached.set(key, admission);
    }
    return reached;
  }
}

const toAdmission = ({ subject, name, role, labels, at }: SettledKey): AdmissionRecord => ({
  id: subject,
  by: BY_CHECKPOINT,
  statement: { kind: 'admit', subject, name, role, labels, at },
  json: '',
});

const admitsAdmin = ({ statement }: AdmissionRecord): boolean => statement.role === undefined;

const isRetirement = ({ by, statement }: EvictionRecord): boolean => by === statement.subject;
