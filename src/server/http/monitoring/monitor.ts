import { setTimeout as sleep } from 'node:timers/promises';
import { RumeurError } from '../../../model/base/errors.js';
import { DEFAULT_BUCKET } from '../../../model/base/ids.js';
import type { Role } from '../../../model/consensus/leadership.js';
import { ALL_KEYS } from '../../../model/security/grant.js';
import type { Caller } from '../../../contract/operation.js';
import type { Services } from '../../../services/services.js';
import type { Status } from '../../../contract/types/status.js';
import { filterByBucket } from '../../../services/status/status-bucket.js';

/** Keys that are named. */
const MOST_KEYS = 1000;
/** So long they are waited for, milliseconds. */
const KEYS_WITHIN_MS = 250;

/** The status with what monitors of other stores look for. */
export interface MonitorStatus extends Status {
  /** The same as `name`. */
  readonly nodeId: string;
  /** These three are of `default` if it has a leader, else of the first bucket that has; absent where none has. */
  readonly role?: Role;
  readonly term?: number;
  /** Its name, `null` while none is known. */
  readonly leaderId?: string | null;
  /** Live keys of all buckets; of sets, members. */
  readonly totalKeys: number;
  /** The first 1,000 keys of the bucket that is named, else of `default`; none while it cannot be read, or not by this caller. */
  readonly keys: readonly string[];
}

export async function monitorStatus({ service, pass }: Caller, bucket?: string): Promise<MonitorStatus> {
  const listed = bucket ?? DEFAULT_BUCKET;
  const keys = pass.may('read', listed, ALL_KEYS) ? await keysOf(service, listed) : [];
  const status = filterByBucket(service.status.status(), bucket);
  const buckets = Object.values(status.buckets);
  const led = [status.buckets[DEFAULT_BUCKET], ...buckets].find((one) => one?.leadership)?.leadership;
  return {
    nodeId: status.name,
    ...(led && { role: led.role, term: led.term, leaderId: led.leader?.name ?? null }),
    ...status,
    totalKeys: buckets.reduce((sum, one) => sum + one.keys, 0),
    keys,
  };
}

/** A status is wanted most when something is wrong, and tells what itself. */
async function keysOf(service: Services, bucket: string): Promise<string[]> {
  try {
    const read = service.kv.scan(bucket, { limit: MOST_KEYS, keysOnly: true });
    const page =
      read instanceof Promise
        ? await Promise.race([read, sleep(KEYS_WITHIN_MS, undefined, { ref: false })])
        : read;
    return page?.rows.map(({ key }) => key) ?? [];
  } catch (error) {
    if (error instanceof RumeurError) return [];
    throw error;
  }
}
