import { getOrCreate } from '../base/collections.js';
import type { CatalogStatement } from '../placement/statements.js';
import { computeDigest } from './key-fingerprint.js';
import type { PeerAccess, PeerRole } from './role.js';
import { findOldestRoot, rankAdmins } from './seniority.js';
import type { ClusterRoot, TrustStatement, StatementOf } from './trust-statement-schemas.js';

/** A statement with a valid signature. Its signer is not necessarily trusted. */
export interface SignedRecord<S extends TrustStatement = TrustStatement> {
  /** A digest of the signer and the statement. */
  readonly id: string;
  /** The fingerprint of the signer. */
  readonly by: string;
  readonly statement: S;
  /** The record as it is stored and sent. */
  readonly json: string;
}

export type AdmissionRecord = SignedRecord<StatementOf<'admit'>>;
export type TokenStatement = StatementOf<'token'>;

type EvictionRecord = SignedRecord<StatementOf<'evict'>>;
/** Maps each key to the admission that leads to it. The key at which a walk starts has none. */
type Reached = ReadonlyMap<string, AdmissionRecord | undefined>;

/** Of several keys that declare one peer id, the one with the highest weight gets it. */
const CLAIM_WEIGHTS = { admin: 2, member: 1, evicted: 0 } as const;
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
 */
export class TrustState {
  /** The name of each other peer of the cluster, in either role, by fingerprint. */
  readonly members = new Map<string, string>();
  /** The unrevoked tokens by digest, including expired tokens. */
  readonly tokens = new Map<string, TokenStatement>();
  /** The valid statements about buckets. An eviction can remove statements from this list. */
  readonly catalog: readonly CatalogStatement[];
  readonly catalogRecords: readonly SignedRecord<StatementOf<'catalog'>>[];
  /** The valid evictions, as clients must apply them. See `#dropUnknownKeys`. */
  readonly evictions: readonly StatementOf<'evict'>[];
  /** The valid evictions, as they were signed. */
  readonly evictionRecords: readonly EvictionRecord[];
  /** The key from which this peer counts seniority. It is undefined until the first admission. */
  readonly root: ClusterRoot | undefined;
  readonly #self: string;
  /** Maps each peer id to the key that declared it, or to `undefined` if the claim is disputed. */
  readonly #keys = new Map<string, string | undefined>();
  readonly #records: readonly SignedRecord[];
  readonly #admissionsBy = new Map<string, AdmissionRecord[]>();
  /** For each evicted key, the ids of its records and the subjects of its admissions that stay valid. */
  readonly #kept = new Map<string, ReadonlySet<string>>();
  readonly #everAdmitted: Reached;
  /** The keys that were ever admins, including the evicted ones. */
  readonly #everAdmins: ReadonlySet<string>;
  /** The admins, including the evicted ones whose admission is valid. */
  readonly #admins: ReadonlySet<string>;
  readonly #reached: Reached;
  /** The latest valid invitation of each key. */
  readonly #invitations = new Map<string, StatementOf<'admit'>>();
  /** The keys that any eviction names, even an invalid one. */
  readonly #evictionSubjects = new Set<string>();
  #hash: string | undefined;

  constructor(self: string, records: readonly SignedRecord[]) {
    this.#self = self;
    this.#records = records;
    for (const record of this.all('admit')) getOrCreate(this.#admissionsBy, record.by, () => []).push(record);
    const ownRoots = this.#listAdmissionsBy(self).map(({ statement }) => statement.root);
    this.root = findOldestRoot(ownRoots);
    this.#everAdmitted = this.#walk(self);
    this.#everAdmins = this.#listAdmins(this.#everAdmitted);
    const evictions = this.#applyEvictions();
    // This second walk skips the admissions that the evictions have voided.
    this.#reached = this.#walk(self);
    this.#admins = this.#listAdmins(this.#reached);
    this.evictionRecords = evictions;
    this.evictions = evictions.map(({ statement }) => this.#dropUnknownKeys(statement));
    for (const [key, admission] of this.#reached) {
      if (admission && !this.isEvicted(key)) this.members.set(key, admission.statement.name);
    }
    for (const { statement } of this.#listValid('admit')) {
      const { subject, labels, at = 0 } = statement;
      // Only an invitation has labels.
      if (!labels) continue;
      if (at >= this.getInvitationTime(subject)) this.#invitations.set(subject, statement);
    }
    this.catalogRecords = this.#listValid('catalog');
    this.catalog = this.catalogRecords.map(({ statement }) => statement.subject);
    for (const { statement } of this.#listValid('token')) this.tokens.set(statement.subject, statement);
    // A revocation counts even if its signer was evicted, so that an eviction revives no token.
    for (const { by, statement } of this.all('revoke')) {
      if (this.#everAdmins.has(by)) this.tokens.delete(statement.subject);
    }
    this.#resolvePeerIds();
  }

  /** A digest of the records that the current admins have signed. It is equal at peers that are in sync. */
  get hash(): string {
    if (this.#hash !== undefined) return this.#hash;
    const ids = this.#records.filter(({ by }) => this.getRole(by) === 'admin').map(({ id }) => id);
    this.#hash = computeDigest(ids.join());
    return this.#hash;
  }

  all<K extends TrustStatement['kind']>(kind: K): SignedRecord<StatementOf<K>>[] {
    return this.#records.filter(
      (record): record is SignedRecord<StatementOf<K>> => record.statement.kind === kind,
    );
  }

  /**
   * Returns the public key whose holder has declared this peer id. Returns `undefined` if no key or several
   * keys have declared the id.
   */
  findKey(peer: string): string | undefined {
    return this.#keys.get(peer);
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
    for (const record of this.#records) bySigner.get(record.by)?.push(record);
    return [...bySigner.values()].flat();
  }

  wasAdmin(key: string): boolean {
    return this.#everAdmins.has(key);
  }

  /** Whether the key is in the cluster although an admin has signed an eviction of it. */
  isReinstated(key: string): boolean {
    return this.#evictionSubjects.has(key) && this.isMember(key);
  }

  /**
   * Returns the shortest chain of admissions from one public key to another. The result is empty if there is
   * no chain.
   */
  path(from: string, to: string): AdmissionRecord[] {
    const reached = this.#walk(from);
    const path: AdmissionRecord[] = [];
    for (let step = reached.get(to); step; step = reached.get(step.by)) path.unshift(step);
    return path;
  }

  /** Builds a statement that evicts the key `subject`. The valid records that it has signed stay valid. */
  buildEviction(subject: string): StatementOf<'evict'> {
    const kept = new Set<string>();
    for (const record of this.all('admit')) {
      const { by, statement } = record;
      if (!this.#admins.has(by) || !this.#isFollowed(record)) continue;
      if (by === subject) {
        if (statement.role !== 'member') kept.add(statement.subject);
      } else if (statement.subject === subject) {
        // Admissions are mutual, so `subject` has also signed one for this admin. It must stay valid, even if
        // it has not reached the local peer yet.
        kept.add(by);
      }
    }
    const records = this.#records.filter((record) => record.by === subject && this.#isValid(record));
    return { kind: 'evict', subject, kept: [...kept].sort(), records: records.map(({ id }) => id) };
  }

  /**
   * Removes from `kept` everything but known keys. An attacker with a member's key can get a second key into
   * `kept`, as the subject of a token or in its own eviction, and admit that key later. Peers reject that
   * admission in `addAdmissionPath`, but a client cannot know when it was signed.
   */
  #dropUnknownKeys(eviction: StatementOf<'evict'>): StatementOf<'evict'> {
    const admissions = this.#listAdmissionsBy(eviction.subject);
    const admitted = new Set(admissions.map(({ statement }) => statement.subject));
    const kept = eviction.kept.filter((key) => admitted.has(key) || this.#admins.has(key));
    return { kind: 'evict', subject: eviction.subject, kept };
  }

  /** Applies the evictions, beginning with the most senior signer, and returns the valid ones. */
  #applyEvictions(): EvictionRecord[] {
    // Any key may evict itself, but only an admin may evict another key.
    const all = this.all('evict').filter((record) =>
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
    const ranks = rankAdmins(this.root?.key, this.#admissionsBy);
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
    const admins = this.#listAdmins(this.#walk(this.#self));
    const valid = evictions.filter((record) => {
      const mayEvict = isRetirement(record) || admins.has(record.by);
      return mayEvict && this.#keeps(record.by, record.id);
    });
    for (const { statement } of valid) this.#evict(statement);
    return valid;
  }

  #evict({ subject, kept, records = [] }: StatementOf<'evict'>): void {
    // A second eviction of a key cannot keep what the first has voided.
    const stillKept = [...kept, ...records].filter((subjectOrId) => this.#keeps(subject, subjectOrId));
    this.#kept.set(subject, new Set(stillKept));
  }

  #listAdmissionsBy(key: string): readonly AdmissionRecord[] {
    return this.#admissionsBy.get(key) ?? [];
  }

  /** Whether something that `by` has signed survives the evictions of that key, if there are any. */
  #keeps(by: string, subjectOrId: string): boolean {
    return this.#kept.get(by)?.has(subjectOrId) ?? true;
  }

  #isValid({ by, id }: SignedRecord): boolean {
    return this.#admins.has(by) && this.#keeps(by, id);
  }

  #listValid<K extends TrustStatement['kind']>(kind: K): SignedRecord<StatementOf<K>>[] {
    return this.all(kind).filter((record) => this.#isValid(record));
  }

  /** Whether an admission survives the evictions of its signer, so that `#walk` may follow it. */
  #isFollowed({ by, id, statement }: AdmissionRecord): boolean {
    // An eviction lists the admission of a `member` by its id, and that of an admin by its subject.
    const listedAs = statement.role === 'member' ? id : statement.subject;
    return this.#keeps(by, listedAs);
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
      const owner = weight === best ? undefined : by;
      this.#keys.set(statement.subject, owner);
    }
  }

  /** The local key is an admin, unless the other admins have admitted it only as a `member`. */
  #listAdmins(reached: Reached): Set<string> {
    const admins = new Set<string>();
    for (const [key, admission] of reached) {
      if (admission && admitsAdmin(admission)) admins.add(key);
    }
    const admissions = [...this.#admissionsBy.values()].flat();
    const ofSelf = admissions.filter(
      ({ by, statement }) => statement.subject === this.#self && admins.has(by),
    );
    const isAdmittedAsAdmin = ofSelf.some((record) => admitsAdmin(record) && this.#isFollowed(record));
    const isAdmittedAsMember = ofSelf.some((record) => !admitsAdmin(record));
    const isOnlyMember = isAdmittedAsMember && !isAdmittedAsAdmin;
    if (!isOnlyMember) admins.add(this.#self);
    return admins;
  }

  /** Follows the admissions of `from` and of admins breadth-first. An admission as admin takes precedence. */
  #walk(from: string): Reached {
    const admins = new Map<string, AdmissionRecord | undefined>([[from, undefined]]);
    const restricted = new Map<string, AdmissionRecord>();
    // The iteration also visits the admins that it adds.
    for (const key of admins.keys()) {
      for (const admission of this.#listAdmissionsBy(key)) {
        const { subject } = admission.statement;
        if (admins.has(subject) || !this.#isFollowed(admission)) continue;
        if (admitsAdmin(admission)) admins.set(subject, admission);
        else restricted.set(subject, admission);
      }
    }
    const reached = new Map(admins);
    for (const [key, admission] of restricted) {
      if (!admins.has(key)) reached.set(key, admission);
    }
    return reached;
  }
}

const admitsAdmin = ({ statement }: AdmissionRecord): boolean => statement.role === undefined;

const isRetirement = ({ by, statement }: EvictionRecord): boolean => by === statement.subject;
