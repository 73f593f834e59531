import { setTimeout as sleep } from 'node:timers/promises';
import * as z from 'zod';
import { RumeurError } from '../../model/base/errors.ts';
import { CONNECTORS_BUCKET, DEFAULT_BUCKET } from '../../model/base/ids.ts';
import { ALL_KEYS } from '../../model/security/grant.ts';
import { andThen, type MaybePromise } from '../../plumbing/async/maybe-promise.ts';
import type { ConnectorStatus } from '../../contract/schemas/connectors.ts';
import type { Status } from '../../contract/schemas/status.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import type { AuthContext } from '../define-operation.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import type { Services } from '../services.ts';

const MAX_LISTED_KEYS = 1000;
const LIST_KEYS_TIMEOUT_MS = 250;

export const STATUS_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'status',
    summary: 'returns the state of this peer and its cluster, including the replication lag to each peer',
    options: pickOptions('bucket'),
    output: ({ reply, status }) => reply(status),
    access: 'read',
    resource: 'cluster',
    uses: ['kv', 'placement', 'readConnectors', 'status'],
    handler: ({ services, auth }, _args, { bucket }) =>
      andThen(readStatus(services, auth, bucket), (value) => ({ value })),
    // The HTTP response has extra status fields, for compatibility with monitoring tools that were built for
    // other databases.
    http: {
      method: 'GET',
      path: '/status',
      output: ({ status, nodeRole }) =>
        status.extend({
          nodeId: z.string().describe('the same as `name`'),
          role: nodeRole,
          term: z.int().exactOptional(),
          leaderId: z.string().nullable().exactOptional().describe('the name of the leader, if it is known'),
          totalKeys: z
            .int()
            .describe('the number of live keys in all buckets; each set member counts as a key'),
          keys: z.array(z.string()).describe('the first 1,000 keys of the bucket, if the caller can read it'),
        }),
    },
    httpHandler: async ({ services, auth }, _args, options) => {
      const listed = getBucket(options);
      const keys = auth.isAllowed('read', listed, ALL_KEYS) ? await listKeys(services, listed) : [];
      const status = await readStatus(services, auth, options.bucket);
      const buckets = Object.values(status.buckets);
      const groups = buckets.flatMap(({ leadership }) => leadership ?? []);
      const group = status.buckets[DEFAULT_BUCKET]?.leadership ?? groups[0];
      return {
        value: {
          nodeId: status.name,
          ...(group && { role: group.role, term: group.term, leaderId: group.leader?.name ?? null }),
          ...status,
          totalKeys: buckets.reduce((sum, bucket) => sum + bucket.keys, 0),
          keys,
        },
      };
    },
  }),
];

function readStatus(
  services: Pick<Services, 'readConnectors' | 'status'>,
  auth: AuthContext,
  bucket: string | undefined,
): MaybePromise<Status> {
  const status = services.status.status(bucket);
  if (bucket !== undefined) return status;
  return andThen(services.readConnectors(), (connectors): Status => {
    if (connectors === null) return { ...status, connectors };
    if (connectors.length === 0) return status;
    const mayReadErrors = auth.isAllowed('read', CONNECTORS_BUCKET, ALL_KEYS);
    return { ...status, connectors: mayReadErrors ? [...connectors] : connectors.map(redactError) };
  });
}

/** The error of a target can quote a key or a value. */
function redactError(connector: ConnectorStatus): ConnectorStatus {
  if (!connector.lastError) return connector;
  const { code, at } = connector.lastError;
  const message = `the details need the grant "read ${CONNECTORS_BUCKET}:*"`;
  return { ...connector, lastError: { code, at, message } };
}

/**
 * Lists the first keys of a bucket. Returns an empty list if the read fails or is slow, because the status
 * must still be available when the peer has a problem.
 */
async function listKeys(services: Pick<Services, 'kv' | 'placement'>, bucket: string): Promise<string[]> {
  try {
    const read = services.kv.scan(services.placement.resolveLocal(bucket), {
      limit: MAX_LISTED_KEYS,
      keysOnly: true,
    });
    const page =
      read instanceof Promise
        ? await Promise.race([read, sleep(LIST_KEYS_TIMEOUT_MS, undefined, { ref: false })])
        : read;
    return page?.rows.map(({ key }) => key) ?? [];
  } catch (error) {
    if (error instanceof RumeurError) return [];
    throw error;
  }
}
