import * as z from 'zod';
import { PEER } from '../../contract/shared-arguments.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import {
  defineArgument,
  defineOption,
  flagOption,
  integerOption,
  textOption,
  VALIDITY_OPTION,
} from '../../contract/parameter-builders.ts';
import { MAX_INVITATION_USES } from '../../contract/limits.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import { invalidArgument } from '../../model/base/errors.ts';
import { signedLabels } from '../../model/security/trust-statement-schemas.ts';
import { syncBucket } from './sync-bucket.ts';
import { verifyAllBuckets, verifyBucket } from './verify-buckets.ts';
import type { BucketComparison, NotReady, SyncCheck } from '../../contract/schemas/status.ts';
import type { ResolvedBucket } from '../placement/bucket-names.ts';
import { getRemainingMs, startWait } from './sync-wait.ts';

const ADDRESS = defineArgument({
  name: 'url',
  description: 'a url, host:port, the port of a peer on this machine, or the id of a removed peer',
  example: 'localhost:3002',
  schema: () => z.union([z.string(), z.int()]),
  expected: 'a url, host:port, or the port of a peer on this machine',
});

const INVITATION = defineArgument({
  name: 'invitation',
  description: 'the invitation that `invite` returned',
  example: 'rumeur://host1:3001/#k7Qm...',
  schema: () => z.string(),
  secret: true,
});

const INVITATION_ID = defineArgument({
  name: 'id',
  description: 'the id that `invite` and `invitations` return',
  example: '5f3a9c01',
  schema: () => z.string(),
});

/** Replaces the stored name in each comparison with the user's name of the bucket, and adds the shard. */
function toUserNames(comparisons: BucketComparison[], buckets: ResolvedBucket[]): BucketComparison[] {
  const names = new Map<string, Partial<BucketComparison>>();
  for (const { uniqueName, storedNames } of buckets) {
    for (const [shard, name] of storedNames.entries()) {
      const shardFields = storedNames.length > 1 ? { shard, shards: storedNames.length } : {};
      names.set(name, { bucket: uniqueName, ...shardFields });
    }
  }
  return comparisons.map((comparison) => ({ ...comparison, ...names.get(comparison.bucket) }));
}

/** A peer that is not ready is not in sync, even if it has all the writes of its neighbours. */
const toFailedCheck = ({ reason, waitingFor }: NotReady): SyncCheck => ({
  inSync: false,
  notReady: reason,
  waitingFor,
});

export const CLUSTER_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'addPeer',
    summary: 'links to another peer, now and after a restart',
    args: [ADDRESS],
    options: {
      wait: flagOption('wait at most 6 s for the first attempt to connect, and return its outcome'),
    },
    output: ({ reply, linkOutcome }) => reply(linkOutcome.nullable()),
    access: 'admin',
    resource: 'everything',
    http: {
      method: 'POST',
      path: '/peers',
      output: ({ linkOutcome }) =>
        z.strictObject({ success: z.literal(true), ...linkOutcome.partial().shape }),
    },
    uses: ['cluster', 'catchUp'],
    handler: async ({ services }, [url], { wait = false }) => {
      await services.catchUp.addSeed(() => services.cluster.addPeer(String(url)));
      if (!wait) return { value: null };
      return { value: await services.cluster.waitForLink(String(url)) };
    },
  }),
  defineOperation({
    name: 'removePeer',
    summary: 'disconnects a peer and rejects it until it is added again',
    args: [PEER],
    options: pickOptions('evict'),
    output: ({ reply, lastCopyWarning }) => reply(lastCopyWarning.nullable()),
    access: 'admin',
    resource: 'everything',
    http: {
      method: 'DELETE',
      path: '/peers/{peer}',
      output: ({ lastCopyWarning }) =>
        z.strictObject({ success: z.literal(true), ...lastCopyWarning.partial().shape }),
    },
    uses: ['cluster'],
    handler: async ({ services }, [peer], { evict = false }) => ({
      value: await services.cluster.removePeer(String(peer), evict),
    }),
  }),
  defineOperation({
    name: 'decommission',
    summary: 'retires a peer: hands over its writes and votes, and evicts it',
    args: [PEER],
    options: {
      dryRun: flagOption(
        'returns the remaining steps, and changes nothing. Otherwise each call performs one step: repeat the call until `remaining` is empty',
      ),
    },
    output: ({ reply, decommissionProgress }) => reply(decommissionProgress),
    access: 'admin',
    resource: 'trust',
    http: { method: 'POST', path: '/peers/{peer}/decommission' },
    uses: ['decommission'],
    handler: async ({ services }, [peer], { dryRun = false }) => ({
      value: await services.decommission(String(peer), dryRun),
    }),
  }),
  defineOperation({
    name: 'getPeers',
    summary: 'lists the other peers, with their state and round-trip time',
    output: ({ reply, peerInfo }) => reply(z.array(peerInfo)),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/peers' },
    uses: ['cluster'],
    handler: ({ services }) => ({ value: services.cluster.getPeers() }),
  }),
  defineOperation({
    name: 'checkSync',
    summary: 'compares version vectors with every live peer, and returns whether all are in sync',
    options: {
      bucket: textOption(
        'instead, make a holder of each shard of this bucket fetch the writes of all peers, and return whether it has them',
      ),
      ...pickOptions('timeoutMs'),
    },
    output: ({ reply, syncCheck }) => reply(syncCheck),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/check-sync' },
    uses: ['cluster', 'placement', 'status'],
    handler: async (caller, _args, { bucket, timeoutMs }) => {
      const { cluster, placement, status } = caller.services;
      if (timeoutMs !== undefined && bucket !== undefined) {
        throw invalidArgument('pass either "bucket" or "timeoutMs", but not both');
      }
      const signal = caller.signal ?? caller.disconnectSignal?.();
      const wait = timeoutMs === undefined ? undefined : startWait(timeoutMs, signal);
      const startupProblem = wait && (await status.checkReady(getRemainingMs(wait)));
      if (startupProblem) return { value: toFailedCheck(startupProblem) };
      const check =
        bucket === undefined
          ? await cluster.checkSync(wait)
          : await syncBucket(caller, placement.resolve(bucket).storedNames);
      const { notReady } = status.readiness();
      return { value: notReady ? toFailedCheck(notReady) : check };
    },
  }),
  defineOperation({
    name: 'verify',
    summary: 'compares the data with linked peers entry by entry, and lists the differences',
    options: { peer: textOption(PEER.description), ...pickOptions('bucket') },
    output: ({ reply, comparison }) => reply(z.array(comparison)),
    access: 'read',
    resource: 'everything',
    http: { method: 'GET', path: '/verify' },
    uses: ['cluster', 'engine', 'placement'],
    handler: async (caller, _args, { peer, bucket }) => {
      const { cluster, placement } = caller.services;
      const shards = bucket === undefined ? undefined : placement.resolve(bucket).storedNames;
      let comparisons;
      if (peer !== undefined) comparisons = await cluster.verify(peer, shards);
      else if (shards) comparisons = await verifyBucket(caller, shards);
      else comparisons = await verifyAllBuckets(caller);
      return { value: toUserNames(comparisons, placement.list()) };
    },
  }),
  defineOperation({
    name: 'invite',
    summary: 'creates an invitation, which by default admits one peer and is valid for ten minutes',
    options: {
      uses: integerOption('how many peers the invitation admits; default: 1', 1, MAX_INVITATION_USES),
      ttlMs: VALIDITY_OPTION,
      url: textOption(
        'the url at which the invited peer reaches this peer; default: the advertised url, else an address of this machine',
      ),
      labels: defineOption<Readonly<Record<string, string>>>(
        'up to 16 labels of the invited peer, such as `{"shop":"lyon"}`. Over HTTP, repeat the parameter with `name=value`',
        () => signedLabels,
      ),
    },
    output: ({ reply, inviteResult }) => reply(inviteResult),
    access: 'admin',
    resource: 'trust',
    http: { method: 'POST', path: '/invitations' },
    uses: ['cluster'],
    handler: async ({ services }, _args, options) => ({
      value: await services.cluster.requireAdmissions().invite(options),
    }),
  }),
  defineOperation({
    name: 'invitations',
    summary: 'lists the unexpired invitations of this peer with their remaining uses, without their secrets',
    output: ({ reply, invitationInfo }) => reply(z.array(invitationInfo)),
    access: 'admin',
    resource: 'trust',
    http: { method: 'GET', path: '/invitations' },
    uses: ['cluster'],
    handler: ({ services }) => ({ value: services.cluster.requireAdmissions().listInvitations() }),
  }),
  defineOperation({
    name: 'revokeInvitation',
    summary: 'revokes an invitation of this peer; the peers that it has admitted stay members',
    args: [INVITATION_ID],
    output: ({ reply }) => reply(z.null()),
    access: 'admin',
    resource: 'trust',
    alwaysAudited: true,
    http: { method: 'DELETE', path: '/invitations/{id}' },
    uses: ['cluster'],
    handler: ({ services }, [id]) => {
      services.cluster.requireAdmissions().revokeInvitation(id);
      return { value: null };
    },
  }),
  defineOperation({
    name: 'join',
    summary: 'joins the cluster that issued the invitation',
    args: [INVITATION],
    options: {
      merge: flagOption('if this peer belongs to another cluster, merge the data and the members of both'),
    },
    output: ({ reply }) =>
      reply(
        z.strictObject({
          cluster: z.string(),
          name: z.string(),
          members: z.array(z.string()),
          url: z.string(),
          buckets: z.record(z.string(), z.unknown()),
          labels: z.record(z.string(), z.string()),
        }),
      ),
    access: 'admin',
    resource: 'trust',
    http: { method: 'POST', path: '/join' },
    uses: ['cluster', 'catchUp'],
    handler: async ({ services }, [invitation], { merge = false }) => {
      const value = await services.catchUp.addSeed(() => services.cluster.join(invitation, merge));
      return { value };
    },
  }),
];
