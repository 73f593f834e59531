/** Maps the bucket name that a user gives, `orders` or `orders@<id>`, to a definition and its stored names. */
import { RumeurError } from '../base/errors.js';
import type { Catalog } from './catalog.js';
import type { BucketDefinition } from './statements.js';
import { type BucketRef, CONFIG_ID, toQualifiedName, toUserName } from './stored-names.js';

/** A definition in the catalog, or a bucket that only config files declare. */
export type NamedBucket = BucketRef & Partial<BucketDefinition>;

/**
 * Lists the definitions that a name selects, oldest first. A stored name with a shard number selects none.
 * @param isConfigured whether this peer's config declares a plain bucket with this name
 */
export function findBuckets(
  catalog: Catalog,
  isConfigured: (name: string) => boolean,
  given: string,
): NamedBucket[] {
  const name = toUserName(given);
  const found: NamedBucket[] = [...catalog.find(name)];
  const plain = { name, id: CONFIG_ID };
  if (isConfigured(name) && !catalog.get(plain) && !catalog.isDeleted(plain)) found.push(plain);
  return found
    .filter((bucket) => given === name || given === toQualifiedName(bucket))
    .sort((a, b) => (a.createdAt ?? 0) - (b.createdAt ?? 0) || (a.id < b.id ? -1 : 1));
}

/** Creates the `BUCKET_CONFLICT` error for several definitions of one name. Its hint is the remedy. */
export function createConflictError(name: string, definitions: readonly BucketRef[]): RumeurError {
  const names = definitions.map(toQualifiedName);
  return new RumeurError('BUCKET_CONFLICT', `bucket '${name}' has ${names.length} definitions`, {
    hint: `each keeps its own data, and is usable as ${names.join(' or ')}. Export the one that you do not want, import it into the other, and remove it with \`bucket delete ${name}@<id>\``,
    details: { definitions: names },
  });
}
