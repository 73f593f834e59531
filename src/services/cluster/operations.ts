import * as z from 'zod';
import { PEER } from '../../contract/arguments.js';
import { pickOptions } from '../../contract/options.js';
import { defineArgument, textOption } from '../../contract/parameters.js';
import { defineOperation, type Operation } from '../operation.js';

const ADDRESS = defineArgument({
  name: 'url',
  description: 'a url, host:port or the port of a peer of this machine',
  example: 'localhost:3002',
  schema: () => z.union([z.string(), z.int()]),
  expected: 'a url, host:port or the port of a peer of this machine',
});

const INVITATION = defineArgument({
  name: 'invitation',
  description: 'the invitation that `invite` returned',
  example: 'rumeur://host1:3001/#k7Qm...',
  schema: () => z.string(),
  secret: true,
});

export const CLUSTER_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'addPeer',
    summary: 'links to another peer, now and after a restart',
    args: [ADDRESS],
    output: ({ reply }) => reply(z.null()),
    access: 'admin',
    resource: 'everything',
    http: { method: 'POST', path: '/peers' },
    handler: async ({ service }, [url]) => {
      await service.cluster.addPeer(String(url));
      return { value: null };
    },
  }),
  defineOperation({
    name: 'removePeer',
    summary: 'unlinks a peer and keeps it out until it is added again',
    args: [PEER],
    options: pickOptions('evict'),
    output: ({ reply }) => reply(z.null()),
    access: 'admin',
    resource: 'everything',
    http: { method: 'DELETE', path: '/peers/{peer}' },
    handler: async ({ service }, [peer], { evict = false }) => {
      await service.cluster.removePeer(String(peer), evict);
      return { value: null };
    },
  }),
  defineOperation({
    name: 'getPeers',
    summary: 'lists the other peers, with their state and round trip',
    output: ({ reply, peerInfo }) => reply(z.array(peerInfo)),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/peers' },
    handler: ({ service }) => ({ value: service.cluster.getPeers() }),
  }),
  defineOperation({
    name: 'checkSync',
    summary: 'compares with every linked peer now, and tells whether all are in sync',
    output: ({ reply, syncCheck }) => reply(syncCheck),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/check-sync' },
    handler: async ({ service }) => ({ value: await service.cluster.checkSync() }),
  }),
  defineOperation({
    name: 'verify',
    summary: 'compares the data with that of linked peers, entry by entry, and names what differs',
    options: { peer: textOption(PEER.description), ...pickOptions('bucket') },
    output: ({ reply, comparison }) => reply(z.array(comparison)),
    access: 'read',
    resource: 'everything',
    http: { method: 'GET', path: '/verify' },
    handler: async ({ service }, _args, options) => ({ value: await service.cluster.verify(options) }),
  }),
  defineOperation({
    name: 'invite',
    summary: 'creates an invitation by which one peer becomes a member: once, within ten minutes',
    options: {
      ...pickOptions('ttlMs'),
      url: textOption(
        'where the invited peer reaches this one; default: the advertised url, else an address of this machine',
      ),
    },
    output: ({ reply, inviteResult }) => reply(inviteResult),
    access: 'admin',
    resource: 'trust',
    http: { method: 'POST', path: '/invitations' },
    handler: ({ service }, _args, options) => ({ value: service.cluster.invite(options) }),
  }),
  defineOperation({
    name: 'join',
    summary: 'becomes a member of the cluster that has invited',
    args: [INVITATION],
    output: ({ reply }) =>
      reply(
        z.strictObject({
          cluster: z.string(),
          members: z.array(z.string()),
          url: z.string(),
          buckets: z.record(z.string(), z.unknown()),
        }),
      ),
    access: 'admin',
    resource: 'trust',
    http: { method: 'POST', path: '/join' },
    handler: async ({ service }, [invitation]) => ({ value: await service.cluster.join(invitation) }),
  }),
];
