import * as z from 'zod';
import {
  boundedString,
  defineArgument,
  defineOption,
  flagOption,
  integerOption,
  ttlOption,
} from '../../contract/parameter-builders.ts';
import { MAX_REPLICAS } from '../../model/placement/statements.ts';
import { MAX_SHARDS } from '../../model/placement/stored-names.ts';
import { POLICIES } from '../../model/policies/policy.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import { defineOperation, type Operation } from '../define-operation.ts';

const MAX_SELECTORS = 64;
const MAX_SELECTOR_LENGTH = 256;

const NAME = defineArgument({
  name: 'name',
  description: 'the name of a bucket; `<name>@<id>` selects one of several definitions',
  example: 'orders',
  schema: () => boundedString(100),
});

const SETTINGS = {
  policy: defineOption('how concurrent writes are resolved; default: `lww`. It cannot be changed', () =>
    z.enum(POLICIES),
  ),
  on: defineOption<readonly string[]>(
    'label selectors such as `shop=lyon`; the peers that match any of them hold the bucket. Over HTTP, repeat the parameter for each selector',
    () => z.array(boundedString(MAX_SELECTOR_LENGTH)).max(MAX_SELECTORS),
  ),
  shards: integerOption('spreads the keys over this many shards. It cannot be changed', 1, MAX_SHARDS),
  replicas: integerOption('how many peers hold each shard; default: 2', 1, MAX_REPLICAS),
  ttlMs: ttlOption(
    'the default TTL: that of the later writes which name none, in milliseconds. `never` removes it. Not for the policies `fww`, `siblings` and `set`',
  ),
};

/** A definition decides which peers receive data, so a change needs the same grant as an invitation. */
const CHANGES_CATALOG = { args: [NAME], access: 'admin', resource: 'trust', alwaysAudited: true } as const;

export const PLACEMENT_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'createBucket',
    summary: 'creates a bucket in the whole cluster, and waits until it is usable through this peer',
    ...CHANGES_CATALOG,
    options: {
      ...SETTINGS,
      voters: integerOption('leader buckets only: the number of voters; default: 3', 1, MAX_VOTERS),
      forward: flagOption('leader buckets only: followers forward writes to the leader; default: true'),
    },
    output: ({ reply, bucketDetails }) => reply(bucketDetails),
    http: { method: 'POST', path: '/buckets/{name}' },
    uses: ['engine', 'placement', 'catchUp'],
    handler: async (caller, [name], options) => {
      const { createBucket } = await import('./change-bucket.ts');
      return { value: await createBucket(caller, name, options) };
    },
  }),
  defineOperation({
    name: 'showBucket',
    summary: 'returns the definition and the holders of a bucket, with any conflicts and warnings',
    args: [NAME],
    output: ({ reply, bucketDetails }) => reply(bucketDetails),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/buckets/{name}' },
    uses: ['placement'],
    handler: ({ services }, [name]) => ({ value: services.placement.show(name) }),
  }),
  defineOperation({
    name: 'updateBucket',
    summary: 'changes the placement or the default TTL of a bucket; data moves in the background',
    ...CHANGES_CATALOG,
    options: {
      ...SETTINGS,
      everywhere: flagOption('removes all selectors, so that every peer matches', {
        destructive: true,
        example: true,
      }),
      recover: flagOption('starts an empty copy of the bucket, or of each shard, that no member holds', {
        destructive: true,
      }),
      force: flagOption('with `recover`, confirms that the unreachable in-memory peers have stopped', {
        destructive: true,
      }),
    },
    output: ({ reply, bucketDetails }) => reply(bucketDetails),
    http: { method: 'PUT', path: '/buckets/{name}' },
    uses: ['cluster', 'engine', 'placement'],
    handler: async ({ services }, [name], options) => {
      const { updateBucket } = await import('./change-bucket.ts');
      return { value: await updateBucket(services, name, options) };
    },
  }),
  defineOperation({
    name: 'deleteBucket',
    summary: 'deletes a bucket and its data at every peer, permanently',
    ...CHANGES_CATALOG,
    options: {
      dryRun: flagOption('makes the checks of a deletion, and deletes nothing'),
      force: flagOption('deletes a leader bucket even if that may leave half of a transaction', {
        destructive: true,
      }),
    },
    output: ({ reply, bucketIdentity }) => reply(bucketIdentity),
    http: { method: 'DELETE', path: '/buckets/{name}' },
    uses: ['consensus', 'engine', 'kv', 'placement', 'sessions'],
    handler: async (caller, [name], options) => {
      const { deleteBucket } = await import('./change-bucket.ts');
      return { value: await deleteBucket(caller, name, options) };
    },
  }),
];
