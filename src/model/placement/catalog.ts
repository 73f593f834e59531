import { getOrCreate } from '../base/collections.js';
import type { BucketName } from '../base/ids.js';
import {
  type BucketDefinition,
  type CatalogStatement,
  type ShardLayout,
  toCanonicalText,
} from './statements.js';
import { type BucketRef, parseStoredName, toQualifiedName } from './stored-names.js';

const NO_DEFINITIONS: readonly BucketDefinition[] = [];

/** The winning statement of each kind about one bucket. */
interface LatestStatements {
  define?: BucketDefinition;
  layout?: ShardLayout;
  settle?: Extract<CatalogStatement, { kind: 'settle' }>;
}

export type ReadonlyCatalog = Omit<Catalog, 'add' | 'clear'>;

/**
 * The bucket definitions of a cluster, computed from a set of statements. The result does not depend on the
 * order of the statements, so peers with the same statements agree.
 */
export class Catalog {
  /** The definitions that are not deleted, by qualified name. */
  readonly #definitions = new Map<string, BucketDefinition>();
  readonly #latest = new Map<string, LatestStatements>();
  readonly #deleted = new Set<string>();
  readonly #byName = new Map<string, readonly BucketDefinition[]>();
  #version = 0;

  /** Increases whenever the catalog changes. */
  get version(): number {
    return this.#version;
  }

  /** Returns whether the statement changed the catalog. */
  add(statement: CatalogStatement): boolean {
    const key = toQualifiedName(statement);
    if (this.#deleted.has(key)) return false;
    const latest = getOrCreate(this.#latest, key, (): LatestStatements => ({}));
    if (statement.kind === 'delete') {
      this.#deleted.add(key);
      this.#latest.delete(key);
    } else if (supersedes(statement, latest[statement.kind])) {
      Object.assign(latest, { [statement.kind]: statement });
    } else {
      return false;
    }
    const definition = statement.kind === 'delete' ? undefined : toDefinition(latest);
    if (definition) this.#definitions.set(key, definition);
    else this.#definitions.delete(key);
    this.#updateNameIndex(statement, definition);
    this.#version++;
    return true;
  }

  #updateNameIndex({ name, id }: BucketRef, definition: BucketDefinition | undefined): void {
    const named = this.find(name).filter((existing) => existing.id !== id);
    if (definition) named.push(definition);
    named.sort((a, b) => (a.id < b.id ? -1 : 1));
    if (named.length === 0) this.#byName.delete(name);
    else this.#byName.set(name, named);
  }

  /** Forgets all statements. The eviction of a key can invalidate statements that it has signed. */
  clear(): void {
    for (const table of [this.#latest, this.#definitions, this.#deleted, this.#byName]) table.clear();
    this.#version++;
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
    return this.get(parseStoredName(stored));
  }

  getLayout(bucket: BucketRef): ShardLayout | undefined {
    return this.#latest.get(toQualifiedName(bucket))?.layout;
  }

  isDeleted(bucket: BucketRef): boolean {
    return this.#deleted.has(toQualifiedName(bucket));
  }
}

function toDefinition({ define, settle }: LatestStatements): BucketDefinition | undefined {
  if (!define?.formerOn) return define;
  // An older `settle` statement does not cover the former holders of this revision.
  if (!settle || settle.revision < define.revision) return define;
  const settled = { ...define };
  delete settled.formerOn;
  return settled;
}

/** The higher revision wins. The content breaks a tie, so that all peers choose the same statement. */
function supersedes(
  next: { readonly revision: number },
  current: { readonly revision: number } | undefined,
): boolean {
  if (!current) return true;
  if (next.revision !== current.revision) return next.revision > current.revision;
  return toCanonicalText(next) > toCanonicalText(current);
}
