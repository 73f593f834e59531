import type { WriteError } from '../../contract/schemas/shared-reply-fields.ts';
import { toWriteError } from '../../contract/types/health.ts';
import { toDisplayName } from './display-names.ts';
import type { StatusSnapshot } from './status-snapshot.ts';

/**
 * Returns the error that a write would get now, by the users' bucket names. It also covers the buckets for
 * which this peer forwards writes. The status, `/readyz` and the metrics all ask here.
 */
export function listWriteErrors({ writeErrors, placed, placement }: StatusSnapshot): Map<string, WriteError> {
  const errors = new Map<string, WriteError>();
  const keepFirst = (bucket: string, error: WriteError | undefined): void => {
    if (error && !errors.has(bucket)) errors.set(bucket, error);
  };
  for (const [stored, error] of writeErrors) keepFirst(toDisplayName(placement, stored), error);
  for (const warning of placed.bucketWarnings ?? []) keepFirst(warning.bucket, toWriteError(warning));
  return errors;
}
