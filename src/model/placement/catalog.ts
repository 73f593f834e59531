import type { BucketName } from '../base/ids.js';
import { type BucketDefinition, type CatalogStatement, toCanonicalText } from './statements.js';
import { type BucketRef, parseStoredName, toQualifiedName } from './stored-names.js';

const NO_DEFINITIONS: readonly BucketDefinition[] = [];

/**
 * The bucket definitions of a cluster, computed from a set of statements. The result does not depend on the
 * order of the statements, so peers with the same statements agree.
 */
export class Catalog {
  /** The definitions that are not deleted, by qualified name. */
  readonly #definitions = new Map<string, BucketDefinition>();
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
    if (statement.kind === 'delete') {
      this.#deleted.add(key);
      this.#definitions.delete(key);
    } else if (supersedes(statement, this.#definitions.get(key))) this.#definitions.set(key, statement);
    else return false;
    const others = this.find(statement.name).filter(({ id }) => id !== statement.id);
    const named = statement.kind === 'define' ? [...others, statement] : others;
    if (named.length === 0) this.#byName.delete(statement.name);
    else
      this.#byName.set(
        statement.name,
        named.sort((a, b) => (a.id < b.id ? -1 : 1)),
      );
    this.#version++;
    return true;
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

  isDeleted(bucket: BucketRef): boolean {
    return this.#deleted.has(toQualifiedName(bucket));
  }
}

/** The higher revision wins. The content breaks a tie, so that all peers choose the same statement. */
function supersedes<S extends { readonly revision: number }>(next: S, current: S | undefined): boolean {
  if (!current) return true;
  if (next.revision !== current.revision) return next.revision > current.revision;
  return toCanonicalText(next) > toCanonicalText(current);
}
