import type { DiskState } from '../supervisor.js';
import type { Status } from '../../contract/types/status.js';

/** Nothing of a store without a disk; and why nothing can be written, where that is so. */
export function buildDiskStatus({ error, since, sizes, salvaged }: DiskState): Pick<Status, 'disk' | 'failure'> {
  const failure = error && { code: error.code, message: error.message, since };
  if (!sizes) return failure ? { failure } : {};
  const state = error?.code === 'DISK_FULL' ? 'full' : error?.code === 'DISK_FAILED' ? 'failed' : 'ok';
  const { fileBytes, liveBytes, freeBytes } = sizes;
  return {
    ...(failure ? { failure } : {}),
    disk: {
      state,
      ...(state === 'ok' ? {} : failure),
      fileBytes,
      liveBytes,
      freeBytes,
      ...(salvaged === undefined ? {} : { salvaged }),
    },
  };
}
