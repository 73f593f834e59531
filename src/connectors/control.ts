/**
 * Reads and controls connectors through any peer. A request is stored in the state bucket, so it also reaches
 * a runner that starts later. The reads need no leader, and may be stale.
 */
import type { Bucket, Database } from '../contract/database.ts';
import {
  type ConnectorStatus,
  connectorStatus,
  type DeadLetter,
  deadLetter,
} from '../contract/schemas/connectors.ts';
import type { AbortOption } from '../contract/types/options.ts';
import { RumeurError } from '../model/base/errors.ts';
import {
  findStateBucket,
  toCheckpointKey,
  toDeadLetterPrefix,
  toRequestKey,
  toStatusKey,
} from './state-bucket.ts';

/** A runner whose status is older than this is reported as stopped. */
const MAX_STATUS_AGE_MS = 30_000;
/** An operator needs the reports most when the state bucket has no majority. */
const OWN_COPY = { consistency: 'stale' } as const;

/** Lists the connectors that have run in the cluster, sorted by name. */
export async function listConnectors(db: Database, options: AbortOption = {}): Promise<ConnectorStatus[]> {
  const bucket = await findStateBucket(db, options);
  if (!bucket) return [];
  const rows = await bucket.entries({ prefix: toStatusKey(''), ...OWN_COPY, ...options }).toArray();
  const statuses = rows.map(({ value }) => connectorStatus.safeParse(value).data);
  return statuses.filter((status) => status !== undefined).map(accountForAge);
}

/** Marks an outdated status as stopped. The lag of a stopped connector grows with the age of its status. */
function accountForAge(status: ConnectorStatus): ConnectorStatus {
  const age = Math.round(Date.now() - status.updatedAt);
  if (age <= MAX_STATUS_AGE_MS && status.state !== 'stopped') return status;
  return { ...status, state: 'stopped', lagMs: status.lagMs + Math.max(0, age), recordsPerSecond: 0 };
}

/** Returns the status of one connector. @throws `NOT_FOUND` if it has never run */
export async function getConnector(
  db: Database,
  name: string,
  options?: AbortOption,
): Promise<ConnectorStatus> {
  const connectors = await listConnectors(db, options);
  const status = connectors.find((connector) => connector.name === name);
  if (status) return status;
  const names = connectors.map((connector) => connector.name);
  throw new RumeurError('NOT_FOUND', `no connector named ${JSON.stringify(name)} has run in this cluster`, {
    hint:
      names.length > 0 ? `the connectors are: ${names.join(', ')}` : 'add it to "connectors" in the config',
  });
}

/** Returns the state bucket of a connector that has run. @throws `NOT_FOUND` */
export async function openState(db: Database, name: string, options: AbortOption): Promise<Bucket<unknown>> {
  await getConnector(db, name, options);
  const bucket = await findStateBucket(db, options);
  if (bucket) return bucket;
  throw new RumeurError('NOT_FOUND', 'the state bucket of the connectors has been deleted');
}

/** Lists the keys that a connector could not deliver, with their errors. @throws `NOT_FOUND` */
export async function listDeadLetters(
  db: Database,
  name: string,
  options: AbortOption = {},
): Promise<DeadLetter[]> {
  const bucket = await openState(db, name, options);
  const rows = await bucket.entries({ prefix: toDeadLetterPrefix(name), ...OWN_COPY, ...options }).toArray();
  const letters = rows.map(({ value }) => deadLetter.safeParse(value).data);
  return letters.filter((letter) => letter !== undefined);
}

/** Requests a pause, which also lasts across restarts. @throws `NOT_FOUND`, the errors of `set` */
export async function pauseConnector(db: Database, name: string, options: AbortOption = {}): Promise<void> {
  const bucket = await openState(db, name, options);
  await bucket.set(toRequestKey(name, 'pause'), true, options);
}

/** Ends a pause. @throws `NOT_FOUND`, the errors of `delete` */
export async function resumeConnector(db: Database, name: string, options: AbortOption = {}): Promise<void> {
  const bucket = await openState(db, name, options);
  await bucket.delete(toRequestKey(name, 'pause'), options);
}

/**
 * Requests a full copy, followed by a sweep of the keys that the source lacks. The runner also takes over a
 * target that another cluster has used. @throws `NOT_FOUND`, the errors of `set`
 */
export async function resyncConnector(db: Database, name: string, options: AbortOption = {}): Promise<void> {
  const bucket = await openState(db, name, options);
  await bucket.set(toRequestKey(name, 'resync'), 'takeover', options);
}

/** Requests another delivery of each dead letter's key. @throws `NOT_FOUND`, the errors of `set` */
export async function retryDeadLetters(db: Database, name: string, options: AbortOption = {}): Promise<void> {
  const bucket = await openState(db, name, options);
  await bucket.set(toRequestKey(name, 'retry'), true, options);
}

/**
 * Deletes the status, requests, dead letters and stored checkpoint of a connector. The target is unchanged.
 * @throws `NOT_FOUND`; `INVALID_STATE` unless the connector is stopped
 */
export async function removeConnector(db: Database, name: string, options: AbortOption = {}): Promise<void> {
  const { state, runner } = await getConnector(db, name, options);
  if (state !== 'stopped') {
    throw new RumeurError('INVALID_STATE', `connector '${name}' is still running at ${runner}`, {
      hint: 'remove it from every config, and restart those peers',
    });
  }
  const bucket = await openState(db, name, options);
  await bucket.delete(toCheckpointKey(name), options);
  for (const prefix of [toRequestKey(name, ''), toDeadLetterPrefix(name)]) {
    await bucket.clear({ prefix, ...options });
  }
  await bucket.delete(toStatusKey(name), options);
}
