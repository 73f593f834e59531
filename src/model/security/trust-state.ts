import { getOrCreate } from '../base/collections.js';
import type { TrustStatement, StatementOf } from './signed-record.js';

/** A statement whose signature is good. Whether its signer counts is another question. */
export interface SignedRecord<S extends TrustStatement = TrustStatement> {
  /** The same for the same words of the same key. */
  readonly id: string;
  /** The fingerprint of who has signed. */
  readonly by: string;
  readonly statement: S;
  /** As it is kept and sent. */
  readonly json: string;
}

export type AdmissionRecord = SignedRecord<StatementOf<'admit'>>;
export type TokenStatement = StatementOf<'token'>;

/**
 * The members and tokens that a set of signed records defines. The result depends on neither order nor time,
 * so peers with equal records agree.
 *
 * A key is a member if a chain of admissions leads to it from our own key and it is not evicted. Two peers
 * that meet admit each other, so all find the same members and no key is privileged. What an evicted key has
 * granted stays valid only if each of its evictions lists it. A partitioned peer therefore cannot leave a
 * second key or a token behind.
 */
export class TrustState {
  /** By fingerprint, with the name that each was admitted under; without ourselves. */
  readonly members = new Map<string, string>();
  /** By digest: those that are not revoked, expired or not. */
  readonly tokens = new Map<string, TokenStatement>();
  /** By peer id; `undefined` where several claim it. */
  readonly #keys = new Map<string, string | undefined>();
  readonly #records: readonly SignedRecord[];
  readonly #admissionsBy = new Map<string, AdmissionRecord[]>();
  /** By evicted key, what stays of it. */
  readonly #kept = new Map<string, ReadonlySet<string>>();
  readonly #reached: ReadonlyMap<string, AdmissionRecord | undefined>;

  constructor(self: string, records: readonly SignedRecord[]) {
    this.#records = records;
    for (const record of this.all('admit')) getOrCreate(this.#admissionsBy, record.by, () => []).push(record);
    // No eviction is known yet. What takes away counts from whoever was ever admitted: else one eviction could undo another.
    const ever = this.#walk(self);
    for (const { by, statement } of this.all('evict')) if (ever.has(by)) this.#evict(statement);
    this.#reached = this.#walk(self);
    for (const [key, admission] of this.#reached)
      if (admission && !this.isEvicted(key)) this.members.set(key, admission.statement.name);
    for (const { by, statement } of this.all('token'))
      if (this.#vouches(by, statement.subject)) this.tokens.set(statement.subject, statement);
    for (const { by, statement } of this.all('revoke'))
      if (ever.has(by)) this.tokens.delete(statement.subject);
    for (const {
      by,
      statement: { subject },
    } of this.all('peer'))
      if (ever.has(by)) this.#keys.set(subject, this.#keys.has(subject) ? undefined : by);
  }

  all<K extends TrustStatement['kind']>(kind: K): SignedRecord<StatementOf<K>>[] {
    return this.#records.filter(
      (record): record is SignedRecord<StatementOf<K>> => record.statement.kind === kind,
    );
  }

  /** The key that says that it runs under this peer id, if just one does. */
  findKey(peer: string): string | undefined {
    return this.#keys.get(peer);
  }

  isEvicted(key: string): boolean {
    return this.#kept.has(key);
  }

  isMember(key: string): boolean {
    return this.#reached.has(key) && !this.isEvicted(key);
  }

  /** Whether it counts when this key admits that one, or makes that token. */
  #vouches(by: string, subject: string): boolean {
    return this.#reached.has(by) && this.#keeps(by, subject);
  }

  /** The fewest admissions that lead from one key to another, in their order; none where there is no way. */
  path(from: string, to: string): AdmissionRecord[] {
    const reached = this.#walk(from);
    const path: AdmissionRecord[] = [];
    for (let step = reached.get(to); step; step = reached.get(step.by)) path.unshift(step);
    return path;
  }

  /** What evicts this key, and keeps all that is known to hang on it. */
  buildEviction(subject: string): StatementOf<'evict'> {
    const granted = [...this.all('admit'), ...this.all('token')].filter(({ by, statement }) =>
      this.#vouches(by, statement.subject),
    );
    // Whoever has admitted it too: the admission in return may still be on its way.
    const kept = granted.flatMap(({ by, statement }) =>
      by === subject ? statement.subject : statement.subject === subject ? by : [],
    );
    return { kind: 'evict', subject, kept: [...new Set(kept)].sort() };
  }

  #evict({ subject, kept }: StatementOf<'evict'>): void {
    this.#kept.set(subject, new Set(kept.filter((other) => this.#keeps(subject, other))));
  }

  #keeps(by: string, subject: string): boolean {
    return this.#kept.get(by)?.has(subject) ?? true;
  }

  /** Breadth first. @returns for each key that is reached, the admission that leads to it */
  #walk(from: string): Map<string, AdmissionRecord | undefined> {
    const reached = new Map<string, AdmissionRecord | undefined>([[from, undefined]]);
    for (const key of reached.keys())
      for (const admission of this.#admissionsBy.get(key) ?? []) {
        const { subject } = admission.statement;
        if (!reached.has(subject) && this.#keeps(key, subject)) reached.set(subject, admission);
      }
    return reached;
  }
}
