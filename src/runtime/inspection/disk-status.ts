import type { Status } from '../../contract/schemas/status.ts';
import type { DiskState } from '../replica-supervisor.ts';

/**
 * Builds the `disk` and `failure` fields of the status. `disk` is omitted for an in-memory store. `failure`
 * is present only while the store is not writable.
 */
export function buildDiskStatus({
  error,
  since,
  sizes,
  salvaged,
  lostAt,
}: DiskState): Pick<Status, 'disk' | 'failure'> {
  const failure = error && { code: error.code, message: error.message, since };
  if (!sizes) return failure ? { failure } : {};
  const state = toDiskCondition(error);
  const { fileBytes, liveBytes, freeBytes } = sizes;
  // The state is also `ok` after a failure that the disk did not cause.
  const diskFailure = state === 'ok' ? undefined : failure;
  const disk = {
    state,
    ...diskFailure,
    fileBytes,
    liveBytes,
    freeBytes,
    ...(salvaged && { salvaged }),
    ...(lostAt !== undefined && { lostAt }),
  };
  return failure ? { failure, disk } : { disk };
}

function toDiskCondition(error: DiskState['error']): 'ok' | 'full' | 'failed' {
  if (error?.code === 'DISK_FULL') return 'full';
  if (error?.code === 'DISK_FAILED') return 'failed';
  return 'ok';
}
