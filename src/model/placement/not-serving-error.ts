import { RumeurError } from '../base/errors.ts';
import type { BucketName } from '../base/ids.ts';
import type { Catalog } from './catalog.ts';
import { parseStoredName, toUserName } from './stored-names.ts';

/** Creates the error for a call or a watch whose copy has stopped serving since the call started. */
export function createNotServingError(catalog: Pick<Catalog, 'isDeleted'>, stored: BucketName): RumeurError {
  const bucket = parseStoredName(stored);
  if (catalog.isDeleted(bucket)) {
    return new RumeurError('BUCKET_UNKNOWN', `bucket '${bucket.name}' was deleted`, {
      hint: 'a new bucket with the same name starts empty, and needs new watches and cursors',
    });
  }
  return new RumeurError('BUCKET_UNAVAILABLE', `this peer's copy of bucket '${bucket.name}' is not serving`, {
    hint: `retry. \`rumeur <config> bucket show ${bucket.name}\` lists the holders`,
  });
}

export const createCatchingUpError = (bucket: string): RumeurError =>
  new RumeurError(
    'CATCHING_UP',
    `bucket '${toUserName(bucket)}' is still catching up on this peer and cannot serve a consistent read`,
    {
      hint: 'retry (with a new snapshot, if you read from one), or use another peer',
    },
  );
