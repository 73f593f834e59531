import { getOrCreate } from '../base/collections.ts';
import type { Labels } from '../placement/selectors.ts';
import { computeDigest } from './key-fingerprint.ts';
import { findOldestRoot, groupBySeniority, isSenior } from './seniority.ts';
import { hasKind, type RecordOf, type SignedRecord } from './signed-record.ts';
import { TokenTable } from './token-table.ts';
import type { ClusterRoot, StatementOf, TrustStatement } from './trust-statement-schemas.ts';

type Admission = RecordOf<'admit'>;
type Eviction = RecordOf<'evict'>;
export type TokenStatement = StatementOf<'token'>;

/** The records of an evicted key that stay valid. */
interface Kept {
  /** The subjects of its admissions. */
  readonly keys: ReadonlySet<string>;
  /** The ids of its tokens, evictions and invitations. */
  readonly records: ReadonlySet<string>;
}

const NO_LABELS: Labels = {};

/**
 * The trusted keys and the tokens that follow from a set of signed records. Four rules decide them, which
 * docs/internals/security.md explains:
 *
 * - **Admission.** A key is trusted if a chain of valid admissions leads to it from the local key, and it is
 *   not evicted.
 * - **Kept records.** A record of an evicted key is valid only if each valid eviction of that key lists it.
 * - **Seniority.** Evictions apply from the most senior signer to the most junior.
 * - **Ended tokens.** A revocation or a purge counts if its signer was ever admitted.
 *
 * No rule uses the local clock or the order of arrival, so peers with the same records agree.
 */
export class TrustState {
  /** The name of the peer of each trusted key, by fingerprint. It omits the local key. */
  readonly trustedKeys = new Map<string, string>();
  /** The unrevoked tokens by digest, including expired tokens. */
  readonly tokens: ReadonlyMap<string, TokenStatement>;
  readonly tokenTable: TokenTable;
  /** The valid evictions. */
  readonly evictionRecords: Eviction[] = [];
  /** The key from which this peer counts seniority. It is undefined until the first admission. */
  readonly root: ClusterRoot | undefined;
  readonly #self: string;
  readonly #byKind = new Map<string, SignedRecord[]>();
  readonly #admissionsBy = new Map<string, Admission[]>();
  /** The name of each key to which any admissions lead, even void ones. */
  readonly #everAdmitted: ReadonlyMap<string, string>;
  /** The name of each key to which valid admissions lead: the trusted keys and the evicted keys. */
  #admitted: ReadonlyMap<string, string>;
  /** Has an entry for each evicted key. */
  readonly #kept = new Map<string, Kept>();
  /** The latest valid invitation of each key. */
  readonly #invitations = new Map<string, StatementOf<'admit'>>();
  /** Maps each peer id to the key that declared it, or to `undefined` if several keys did. */
  readonly #keysByPeer = new Map<string, string | undefined>();
  #hash: string | undefined;

  constructor(self: string, records: readonly SignedRecord[]) {
    this.#self = self;
    for (const record of records) this.#index(record);

    // No eviction has applied yet, so this search follows all admissions.
    this.#everAdmitted = this.#followAdmissions();
    this.#admitted = this.#everAdmitted;
    // Only the local key can choose the root, so a thief cannot make itself senior.
    this.root = findOldestRoot(this.listAdmissionsBy(self).map(({ statement }) => statement.root));
    for (const evictions of groupBySeniority(this.all('evict'), this.root, this.#admissionsBy)) {
      // A key that has evicted itself cannot evict another key later, however senior it is.
      this.#applyTogether(evictions.filter(({ by, statement }) => by === statement.subject));
      this.#applyTogether(evictions.filter(({ by, statement }) => by !== statement.subject));
    }
    for (const [key, name] of this.#admitted) {
      if (key !== self && !this.isEvicted(key)) this.trustedKeys.set(key, name);
    }

    this.#findInvitations();
    this.#resolvePeerIds();
    this.tokenTable = new TokenTable(this.all('purge').filter(({ by }) => this.wasAdmitted(by)));
    this.tokens = this.tokenTable.active;
    for (const record of records) this.#applyToTokens(record);
  }

  /**
   * Adds a token or a revocation in place, because neither changes the trusted keys.
   * @returns false for any other record. The caller must then compute a new state.
   */
  tryAdd(record: SignedRecord): boolean {
    if (!hasKind(record, 'token') && !hasKind(record, 'revoke')) return false;
    this.#index(record);
    this.#applyToTokens(record);
    this.#hash = undefined;
    return true;
  }

  /** Lists the records of one kind, whether they are valid or not. */
  all<K extends TrustStatement['kind']>(kind: K): readonly RecordOf<K>[] {
    return (this.#byKind.get(kind) ?? []) as RecordOf<K>[];
  }

  isTrusted(key: string): boolean {
    return this.#admitted.has(key) && !this.isEvicted(key);
  }

  isEvicted(key: string): boolean {
    return this.#kept.has(key);
  }

  /** Whether a key is senior to the local key, and can therefore void an eviction that the local key signs. */
  isSenior(key: string): boolean {
    return this.root !== undefined && isSenior(key, this.#self, this.root, this.#admissionsBy);
  }

  /** Whether the key is trusted, or would be if there were no evictions. */
  wasAdmitted(key: string): boolean {
    return this.#everAdmitted.has(key);
  }

  /** The number of trusted and evicted keys, including the local key. */
  get admittedCount(): number {
    return this.#admitted.size;
  }

  /** Returns the key that has declared a peer id, or `undefined` if no key or several keys have. */
  findKey(peer: string): string | undefined {
    return this.#keysByPeer.get(peer);
  }

  /** Returns the labels of the key's latest invitation. */
  getLabels(key: string): Labels {
    return this.#invitations.get(key)?.labels ?? NO_LABELS;
  }

  getInvitationTime(key: string): number {
    return this.#invitations.get(key)?.at ?? 0;
  }

  /** Lists the admissions by a key that a chain may use. */
  listAdmissionsBy(key: string): Admission[] {
    const admissions = this.#admissionsBy.get(key) ?? [];
    return admissions.filter((admission) => this.#isAdmissionKept(admission));
  }

  /** Lists the keys that have validly admitted a key. They may be evicted by now. */
  listAdmitters(key: string): string[] {
    const admissions = this.all('admit').filter(({ statement }) => statement.subject === key);
    const kept = admissions.filter((admission) => this.#isAdmissionKept(admission));
    return kept.map(({ by }) => by).filter((signer) => this.#admitted.has(signer));
  }

  /** Builds a statement that evicts the key `subject`, and keeps what that key has validly signed so far. */
  buildEviction(subject: string): StatementOf<'evict'> {
    const admitted = this.listAdmissionsBy(subject).map(({ statement }) => statement.subject);
    // Admissions are mutual, so `subject` has admitted its admitters, even if those records have not arrived yet.
    const kept = new Set([...admitted, ...this.listAdmitters(subject)]);
    const keepable = [...this.#listInvitations(), ...this.all('token'), ...this.evictionRecords];
    const records = keepable.filter((record) => record.by === subject && this.#isValid(record));
    return { kind: 'evict', subject, kept: [...kept].sort(), records: records.map(({ id }) => id) };
  }

  /** A digest of the trusted keys, their records and the tokens. It is equal at peers that are in sync. */
  get hash(): string {
    if (this.#hash !== undefined) return this.#hash;
    const records = [...this.all('admit'), ...this.evictionRecords];
    const ids = records.filter(({ by }) => this.isTrusted(by)).map(({ id }) => id);
    const parts = [this.#self, ...this.trustedKeys.keys(), ...this.tokens.keys(), ...ids];
    this.#hash = computeDigest(parts.sort().join());
    return this.#hash;
  }

  #index(record: SignedRecord): void {
    getOrCreate(this.#byKind, record.statement.kind, () => []).push(record);
    if (hasKind(record, 'admit')) getOrCreate(this.#admissionsBy, record.by, () => []).push(record);
  }

  /** Searches breadth-first from the local key, and returns the name of each key that it reaches. */
  #followAdmissions(): Map<string, string> {
    const reached = new Map([[this.#self, '']]);
    // The iteration also visits the keys that it adds.
    for (const key of reached.keys()) {
      for (const { statement } of this.listAdmissionsBy(key)) {
        if (!reached.has(statement.subject)) reached.set(statement.subject, statement.name);
      }
    }
    return reached;
  }

  /** Judges all evictions before it applies any, so their order has no effect. */
  #applyTogether(evictions: readonly Eviction[]): void {
    const valid = evictions.filter((record) => this.#isValid(record));
    for (const record of valid) {
      this.evictionRecords.push(record);
      this.#evict(record.statement);
    }
    // Most evictions void no admission. A search after each of them would take quadratic time.
    const admissions = valid.flatMap(({ statement }) => this.#admissionsBy.get(statement.subject) ?? []);
    const hasVoided = admissions.some((admission) => !this.#isAdmissionKept(admission));
    if (hasVoided) this.#admitted = this.#followAdmissions();
  }

  /** A second eviction of a key cannot keep what the first has voided. A thief could sign one. */
  #evict({ subject, kept, records }: StatementOf<'evict'>): void {
    const earlier = this.#kept.get(subject);
    this.#kept.set(subject, {
      keys: intersect(kept, earlier?.keys),
      records: intersect(records, earlier?.records),
    });
  }

  #isAdmissionKept({ by, statement }: Admission): boolean {
    return this.#kept.get(by)?.keys.has(statement.subject) ?? true;
  }

  /** Whether a token, an eviction or the labels of an invitation count. */
  #isValid({ by, id }: SignedRecord): boolean {
    if (!this.#admitted.has(by)) return false;
    return this.#kept.get(by)?.records.has(id) ?? true;
  }

  #applyToTokens(record: SignedRecord): void {
    if (hasKind(record, 'token') && this.#isValid(record)) this.tokenTable.add(record);
    if (hasKind(record, 'revoke') && this.wasAdmitted(record.by)) this.tokenTable.revoke(record.statement);
  }

  /** Only the admission of an invited key has labels. */
  #listInvitations(): Admission[] {
    return this.all('admit').filter(({ statement }) => statement.labels !== undefined);
  }

  #findInvitations(): void {
    for (const record of this.#listInvitations()) {
      const { subject, at = 0 } = record.statement;
      const isLatest = at >= this.getInvitationTime(subject);
      if (isLatest && this.#isValid(record)) this.#invitations.set(subject, record.statement);
    }
  }

  /** A peer that gets a new key keeps its id, so the claim of a trusted key replaces that of an evicted key. */
  #resolvePeerIds(): void {
    const claims = new Map<string, Set<string>>();
    for (const { by, statement } of this.all('peer')) {
      if (this.wasAdmitted(by)) getOrCreate(claims, statement.subject, () => new Set()).add(by);
    }
    for (const [peer, keys] of claims) {
      const trusted = [...keys].filter((key) => this.isTrusted(key));
      const candidates = trusted.length > 0 ? trusted : [...keys];
      this.#keysByPeer.set(peer, candidates.length === 1 ? candidates[0] : undefined);
    }
  }
}

const intersect = (items: readonly string[], allowed: ReadonlySet<string> | undefined): Set<string> =>
  new Set(allowed ? items.filter((item) => allowed.has(item)) : items);
