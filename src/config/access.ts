import * as z from 'zod';
import { parseGrant } from '../model/security/grant.js';
import { choice, section, whole } from './fields.js';

const GRANT = 'a grant of read or write, such as "read catalog:*"';
const isForAnybody = (text: string): boolean => parseGrant(text)?.accesses.includes('admin') === false;

export const anonymousGrants = z
  .array(z.string({ error: GRANT }).refine(isForAnybody, { error: GRANT }), { error: 'a list of grants' })
  .default([])
  .describe('The grants of clients without a token, such as "read catalog:*".');

/** The fields of a config that are about the clients of a secure peer. */
export const accessFields = {
  audit: section(
    {
      level: choice(
        ['off', 'administration', 'writes', 'reads'],
        'What is recorded, each with all before it; administration includes logins and refusals.',
      ).default('writes'),
      fileBytes: whole(1024, 2 ** 32, 'At this size a file is rotated, in bytes.').default(2 ** 24),
      files: whole(1, 1000, 'Rotated files that are kept of each kind.').default(8),
    },
    'The audit log of a secure peer, in the folder audit of dataDir.',
  ).prefault({}),
};

type Bounds = Record<
  'operationsPerSecond' | 'bytesPerSecond' | 'watches' | 'connections' | 'pendingRequests',
  number
>;

const bounds = (usual: Bounds, description: string) =>
  section(
    {
      operationsPerSecond: whole(
        1,
        1e9,
        'Events and HTTP requests in a second, twice as many at once.',
      ).default(usual.operationsPerSecond),
      bytesPerSecond: whole(1024, 2 ** 40, 'Bytes in and out in a second, twice as many at once.').default(
        usual.bytesPerSecond,
      ),
      watches: whole(1, 1e9, 'Most watches, subscriptions and feeds at a time.').default(usual.watches),
      connections: whole(1, 1e9, 'Most Socket.IO clients and HTTP requests at a time.').default(
        usual.connections,
      ),
      pendingRequests: whole(
        1,
        1e9,
        'Most operations that wait for the disk, a quorum, a leader or a lock.',
      ).default(usual.pendingRequests),
    },
    description,
  ).prefault({});

/** Those among `limits`. */
export const callerLimits = {
  token: bounds(
    {
      operationsPerSecond: 100_000,
      bytesPerSecond: 2 ** 28,
      watches: 10_000,
      connections: 512,
      pendingRequests: 2500,
    },
    'Of a secure peer: what all who have the same token may use.',
  ),
  anonymous: bounds(
    { operationsPerSecond: 100, bytesPerSecond: 2 ** 20, watches: 32, connections: 32, pendingRequests: 100 },
    'Of a secure peer: what one address may use without a token.',
  ),
};
