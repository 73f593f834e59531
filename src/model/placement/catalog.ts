import type { BucketName } from '../base/ids.ts';
import { parseBucketNumber } from './bucket-ids.ts';
import { DeletedSerials } from './deleted-serials.ts';
import type {
  BucketDefinition,
  CatalogStatement,
  DeletionSummary,
  ShardLayout,
  TtlStatement,
} from './statements.ts';
import { type BucketRef, parseStoredName, toQualifiedName } from './stored-names.ts';
import { supersedes } from './supersedes.ts';

const NO_DEFINITIONS: readonly BucketDefinition[] = [];

export type ReadonlyCatalog = Omit<Catalog, 'add' | 'deleted'>;

/**
 * The bucket definitions of a cluster, computed from a set of statements. The result does not depend on the
 * order of the statements, so peers with the same statements agree.
 */
export class Catalog {
  /** The deletions in the summaries. */
  readonly deleted = new DeletedSerials();
  /** The definitions that are not deleted, by qualified name. */
  readonly #definitions = new Map<string, BucketDefinition>();
  /** By qualified name. A layout can arrive before its definition. */
  readonly #layouts = new Map<string, ShardLayout>();
  /** By qualified name. A plain config bucket can have one without a definition. */
  readonly #ttls = new Map<string, TtlStatement>();
  /** The qualified names in the `delete` statements. */
  readonly #deletedNames = new Set<string>();
  readonly #byName = new Map<string, readonly BucketDefinition[]>();
  #version = 0;

  constructor(statements: readonly CatalogStatement[] = []) {
    for (const statement of statements) this.add(statement);
  }

  /** Increases whenever the catalog changes. */
  get version(): number {
    return this.#version;
  }

  /** Returns whether the statement changed the catalog. */
  add(statement: CatalogStatement): boolean {
    const hasChanged = this.#apply(statement);
    if (hasChanged) this.#version++;
    return hasChanged;
  }

  #apply(statement: CatalogStatement): boolean {
    if (statement.kind === 'summary') return this.#applySummary(statement);
    if (this.isDeleted(statement)) return false;
    const key = toQualifiedName(statement);
    if (statement.kind === 'delete') {
      this.#deletedNames.add(key);
      this.#remove(statement);
      return true;
    }
    const byKind = { define: this.#definitions, layout: this.#layouts, ttl: this.#ttls };
    const current = byKind[statement.kind].get(key);
    if (current && !supersedes(statement, current)) return false;
    if (statement.kind === 'layout') {
      this.#layouts.set(key, statement);
    } else if (statement.kind === 'ttl') {
      this.#ttls.set(key, statement);
    } else {
      this.#definitions.set(key, statement);
      this.#updateNameIndex(statement, statement);
    }
    return true;
  }

  #applySummary(summary: DeletionSummary): boolean {
    if (!this.deleted.add(summary)) return false;
    for (const bucket of [...this.#definitions.values(), ...this.#layouts.values(), ...this.#ttls.values()]) {
      if (bucket.id.startsWith(summary.page) && this.isDeleted(bucket)) this.#remove(bucket);
    }
    return true;
  }

  #remove(bucket: BucketRef): void {
    const key = toQualifiedName(bucket);
    this.#layouts.delete(key);
    this.#ttls.delete(key);
    this.#definitions.delete(key);
    this.#updateNameIndex(bucket, undefined);
  }

  #updateNameIndex({ name, id }: BucketRef, definition: BucketDefinition | undefined): void {
    const named = this.find(name).filter((existing) => existing.id !== id);
    if (definition) named.push(definition);
    named.sort((a, b) => (a.id < b.id ? -1 : 1));
    if (named.length === 0) this.#byName.delete(name);
    else this.#byName.set(name, named);
  }

  /** Lists the definitions that are not deleted. */
  list(): BucketDefinition[] {
    return [...this.#definitions.values()];
  }

  /** Lists the definitions of a name. Several definitions are a conflict. */
  find(name: string): readonly BucketDefinition[] {
    return this.#byName.get(name) ?? NO_DEFINITIONS;
  }

  get(bucket: BucketRef): BucketDefinition | undefined {
    return this.#definitions.get(toQualifiedName(bucket));
  }

  /** Returns the definition to which a stored bucket belongs. A plain config bucket has none. */
  findOwner(stored: BucketName): BucketDefinition | undefined {
    if (this.#definitions.size === 0) return undefined;
    return this.get(parseStoredName(stored));
  }

  getLayout(bucket: BucketRef): ShardLayout | undefined {
    return this.#layouts.get(toQualifiedName(bucket));
  }

  get hasTtls(): boolean {
    return this.#ttls.size > 0;
  }

  getTtl(bucket: BucketRef): TtlStatement | undefined {
    return this.#ttls.get(toQualifiedName(bucket));
  }

  listTtls(): TtlStatement[] {
    return [...this.#ttls.values()];
  }

  isDeleted(bucket: BucketRef): boolean {
    const number = parseBucketNumber(bucket.id);
    if (number && this.deleted.has(number)) return true;
    return this.#deletedNames.has(toQualifiedName(bucket));
  }
}
