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
  /** The valid evictions, as clients must apply them. See `#dropUnknownKeys`. */
  readonly evictions: readonly StatementOf<'evict'>[];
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
  readonly #reinstated = new Set<string>();
  #hash: string | undefined;

  constructor(self: string, records: readonly SignedRecord[]) {
    this.#self = self;
    this.#records = records;
    for (const record of this.all('admit')) getOrCreate(this.#admissionsBy, record.by, () => []).push(record);
    this.root = findOldestRoot(this.#admissionsBy.get(self)?.map(({ statement }) => statement.root) ?? []);
    this.#everAdmitted = this.#walk(self);
    this.#everAdmins = this.#listAdmins(this.#everAdmitted);
    const evictions = this.#applyEvictions();
    this.#reached = this.#walk(self);
    this.#admins = this.#listAdmins(this.#reached);
    this.evictions = evictions.map(({ statement }) => this.#dropUnknownKeys(statement));
    for (const [key, admission] of this.#reached) {
      if (admission && !this.isEvicted(key)) this.members.set(key, admission.statement.name);
    }
    for (const { statement } of this.#listValid('admit')) {
      if (statement.labels && (statement.at ?? 0) >= this.getInvitationTime(statement.subject)) {
        this.#invitations.set(statement.subject, statement);
      }
    }
    this.catalog = this.#listValid('catalog').map(({ statement }) => statement.subject);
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
    const bySigner = new Map([...this.#everAdmitted.keys()].map((key) => [key, [] as SignedRecord[]]));
    for (const record of this.#records) bySigner.get(record.by)?.push(record);
    return [...bySigner.values()].flat();
  }

  wasAdmin(key: string): boolean {
    return this.#everAdmins.has(key);
  }

  /** Whether the key is in the cluster although an admin has signed an eviction of it. */
  isReinstated(key: string): boolean {
    return this.#reinstated.has(key) && this.isMember(key);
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
    // Also keep the admins that admitted `subject`. Admissions are mutual, so `subject` has signed an
    // admission for each of them. Those must stay valid, even if they have not reached the local peer yet.
    const kept = this.all('admit').flatMap((record) => {
      const { by, statement } = record;
      if (!this.#admins.has(by) || !this.#isFollowed(record)) return [];
      if (by === subject) return statement.role === 'member' ? [] : statement.subject;
      return statement.subject === subject ? by : [];
    });
    const records = this.#records.filter((record) => record.by === subject && this.#isValid(record));
    return { kind: 'evict', subject, kept: [...new Set(kept)].sort(), records: records.map(({ id }) => id) };
  }

  /**
   * Removes from `kept` everything but known keys. An attacker with a member's key can get a second key into
   * `kept`, as the subject of a token or in its own eviction, and admit that key later. Peers reject that
   * admission in `addAdmissionPath`, but a client cannot know when it was signed.
   */
  #dropUnknownKeys(eviction: StatementOf<'evict'>): StatementOf<'evict'> {
    const admitted = new Set(this.#admissionsBy.get(eviction.subject)?.map((one) => one.statement.subject));
    const kept = eviction.kept.filter((key) => admitted.has(key) || this.#admins.has(key));
    return { kind: 'evict', subject: eviction.subject, kept };
  }

  /** Applies the evictions, beginning with the most senior signer, and returns the valid ones. */
  #applyEvictions(): EvictionRecord[] {
    const byRank = new Map<number, EvictionRecord[]>();
    const all = this.all('evict').filter((record) =>
      isRetirement(record) ? this.#everAdmitted.has(record.by) : this.#everAdmins.has(record.by),
    );
    const ranks = rankAdmins(all.length > 0 ? this.root?.key : undefined, this.#admissionsBy);
    for (const record of all) {
      getOrCreate(byRank, ranks.get(record.by) ?? Number.MAX_VALUE, () => []).push(record);
    }
    const valid: EvictionRecord[] = [];
    for (const [, group] of [...byRank].sort(([a], [b]) => a - b)) {
      // A key that has evicted itself cannot evict another key later, however senior it is.
      for (const batch of [group.filter(isRetirement), group.filter((record) => !isRetirement(record))]) {
        if (batch.length === 0) continue;
        const admins = this.#listAdmins(this.#walk(this.#self));
        const accepted = batch.filter(
          (record) => (isRetirement(record) || admins.has(record.by)) && this.#keeps(record.by, record.id),
        );
        for (const { statement } of accepted) this.#evict(statement);
        valid.push(...accepted);
      }
    }
    for (const { statement } of all) this.#reinstated.add(statement.subject);
    return valid;
  }

  #evict({ subject, kept, records = [] }: StatementOf<'evict'>): void {
    this.#kept.set(subject, new Set([...kept, ...records].filter((other) => this.#keeps(subject, other))));
  }

  #keeps(by: string, subjectOrId: string): boolean {
    return this.#kept.get(by)?.has(subjectOrId) ?? true;
  }

  #isValid({ by, id }: SignedRecord): boolean {
    return this.#admins.has(by) && this.#keeps(by, id);
  }

  #listValid<K extends TrustStatement['kind']>(kind: K): SignedRecord<StatementOf<K>>[] {
    return this.all(kind).filter((record) => this.#isValid(record));
  }

  #isFollowed({ by, id, statement }: AdmissionRecord): boolean {
    return this.#keeps(by, statement.role === 'member' ? id : statement.subject);
  }

  /** Gives a disputed peer id to an admin, then to a `member`, then to an evicted key. */
  #resolvePeerIds(): void {
    const weights = new Map<string, number>();
    for (const { by, statement } of this.all('peer')) {
      const weight = this.isMember(by) ? 1 + Number(this.#admins.has(by)) : 0;
      const best = weights.get(statement.subject) ?? -1;
      if (!this.#everAdmitted.has(by) || weight < best) continue;
      weights.set(statement.subject, weight);
      this.#keys.set(statement.subject, weight === best ? undefined : by);
    }
  }

  /** The local key is an admin, unless the other admins have admitted it only as a `member`. */
  #listAdmins(reached: Reached): Set<string> {
    const admins = new Set<string>();
    for (const [key, admission] of reached) {
      if (admission && !admission.statement.role) admins.add(key);
    }
    const own = [...this.#admissionsBy.values()]
      .flat()
      .filter(({ statement }) => statement.subject === this.#self);
    const isAdmin =
      own.some((record) => !record.statement.role && admins.has(record.by) && this.#isFollowed(record)) ||
      !own.some(({ by, statement }) => statement.role && admins.has(by));
    return isAdmin ? admins.add(this.#self) : admins;
  }

  /** Follows the admissions of `from` and of admins breadth-first. An admission as admin takes precedence. */
  #walk(from: string): Reached {
    const admins = new Map<string, AdmissionRecord | undefined>([[from, undefined]]);
    const members = new Map<string, AdmissionRecord>();
    for (const key of admins.keys()) {
      for (const admission of this.#admissionsBy.get(key) ?? []) {
        const { subject, role } = admission.statement;
        if (!admins.has(subject) && this.#isFollowed(admission)) {
          (role ? members : admins).set(subject, admission);
        }
      }
    }
    for (const [key, admission] of members) {
      if (!admins.has(key)) admins.set(key, admission);
    }
    return admins;
  }
}

const isRetirement = ({ by, statement }: EvictionRecord): boolean => by === statement.subject;
