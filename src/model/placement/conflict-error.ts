import { RumeurError } from '../base/errors.ts';
import { type BucketRef, toQualifiedName } from './stored-names.ts';

/** Creates the `BUCKET_CONFLICT` error for several definitions of one name. Its hint is the remedy. */
export function createConflictError(name: string, definitions: readonly BucketRef[]): RumeurError {
  const names = definitions.map(toQualifiedName);
  return new RumeurError('BUCKET_CONFLICT', `bucket '${name}' has ${names.length} definitions`, {
    hint: `each keeps its own data, and is usable as ${names.join(' or ')}. Export the one that you do not want, import it into the other, and remove it with \`rumeur <config> bucket delete ${name}@<id>\``,
    details: { definitions: names },
  });
}
