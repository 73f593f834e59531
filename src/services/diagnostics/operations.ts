import * as z from 'zod';
import { isDotText } from '../../model/vector/dot.ts';
import { MAX_SHARDS } from '../../model/placement/stored-names.ts';
import { DEFAULT_LISTED_CLIENTS, MAX_LISTED_CLIENTS } from '../../contract/limits.ts';
import { KEY } from '../../contract/shared-arguments.ts';
import { andThen } from '../../plumbing/async/maybe-promise.ts';
import { getBucket, pickOptions } from '../../contract/shared-options.ts';
import { defineArgument, flagOption, integerOption } from '../../contract/parameter-builders.ts';
import { FAULT } from '../../contract/demo-fault.ts';
import type { CurrentWrite } from '../../contract/types/explain-key-result.ts';
import { readWithConsistency } from '../consensus/linearizable-read.ts';
import { type AuthContext, defineOperation, type Operation } from '../define-operation.ts';
import type { ExplainedValue, ValueOf } from '../../contract/operations/operation-map.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import type { PeerSummary } from '../../contract/schemas/diagnostics.ts';
import { ALL_KEYS, CLUSTER } from '../../model/security/grant.ts';

const VERSION = defineArgument({
  name: 'version',
  description: 'the id of a write, as returned by `set`, `entries` and `explain`',
  example: 'V1StGXR8_Z5jdHi6B-myT.1',
  schema: () => z.string().refine(isDotText),
  expected: 'a version id',
  hint: 'use a version returned by the "set", "entries" or "explain" operation',
});

const maySeeTokenNames = (auth: AuthContext): boolean => auth.isAllowed('admin', CLUSTER, ALL_KEYS);

function hideTokenNames<T extends { readonly status: PeerSummary | null }>(peer: T): T {
  const { status } = peer;
  if (!status?.throttled) return peer;
  const throttled = status.throttled.map(({ limit }) => ({ limit }));
  return { ...peer, status: { ...status, throttled } };
}

export const DIAGNOSTICS_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'explain',
    summary: 'returns which peer wrote a value, when and how the value arrived, and which writes it replaced',
    args: [KEY],
    options: pickOptions('bucket', 'maxValueBytes', 'raw', 'consistency'),
    output: ({ reply, explanation }) => reply(explanation),
    access: 'read',
    resource: 'key',
    http: { method: 'GET', path: '/explain/{key}' },
    uses: ['diagnostics', 'kv'],
    handler: ({ services, codec }, [key], options) => {
      const format = ({ value, ...rest }: CurrentWrite): ExplainedValue<'json'> => {
        if (value === null) return { deleted: true, ...rest };
        if (rest.omitted !== undefined) return rest;
        return { ...codec.decodeListed(value, options), ...rest };
      };
      const explanation = readWithConsistency(services.kv, options, () =>
        services.diagnostics.explain(getBucket(options), key, options.maxValueBytes),
      );
      return andThen(explanation, ({ writes, ...rest }) => ({
        value: { ...rest, writes: writes.map(format) },
      }));
    },
  }),
  defineOperation({
    name: 'clusterStatus',
    summary: 'returns the links, replication lag and recent writes of every peer',
    options: {
      checkup: flagOption('also test the disk of each peer, and dial between this peer and its neighbours'),
    },
    output: ({ reply, clusterStatus }) => reply(clusterStatus),
    access: 'read',
    resource: 'everything',
    http: { method: 'GET', path: '/cluster-status' },
    uses: ['diagnostics', 'readConnectors'],
    handler: async ({ services, auth }, _args, { checkup }) => {
      const [full, connectors] = await Promise.all([
        services.diagnostics.monitor.loadQuery().then((query) => query.clusterStatus(checkup)),
        services.readConnectors(),
      ]);
      const status = maySeeTokenNames(auth) ? full : { ...full, peers: full.peers.map(hideTokenNames) };
      return { value: connectors?.length === 0 ? status : { ...status, connectors } };
    },
  }),
  defineOperation({
    name: 'clients',
    summary: 'returns the busiest clients of all peers, and the latest calls of `clear`',
    options: {
      limit: integerOption(
        `the maximum number of clients; default: ${DEFAULT_LISTED_CLIENTS}`,
        1,
        MAX_LISTED_CLIENTS,
      ),
    },
    output: ({ reply, clientList }) => reply(clientList),
    access: 'admin',
    resource: 'everything',
    http: { method: 'GET', path: '/clients' },
    uses: ['diagnostics'],
    handler: async ({ services, usage }, _args, { limit = DEFAULT_LISTED_CLIENTS }) => {
      const query = await services.diagnostics.monitor.loadQuery();
      return { value: await query.listClients(limit, usage?.source) };
    },
  }),
  defineOperation({
    name: 'nodeSummary',
    summary: 'returns the summary that this peer contributes to the cluster status',
    output: ({ reply, nodeSummary }) => reply(nodeSummary),
    access: 'read',
    resource: 'everything',
    http: { method: 'GET', path: '/node-summary' },
    uses: ['diagnostics'],
    handler: ({ services, auth }) => {
      const summary = JSON.parse(services.diagnostics.monitor.nodeSummary()) as ValueOf<'nodeSummary'>;
      return { value: maySeeTokenNames(auth) ? summary : hideTokenNames(summary) };
    },
  }),
  defineOperation({
    name: 'trace',
    summary:
      'returns how a write spread: for each peer, the delay in milliseconds, the sender and the hop count',
    args: [VERSION],
    options: {
      ...pickOptions('bucket'),
      shard: integerOption(
        'required for a sharded bucket: the shard, as returned by `explain`',
        0,
        MAX_SHARDS - 1,
      ),
    },
    output: ({ reply, trace }) => reply(trace),
    access: 'read',
    resource: 'everything',
    http: { method: 'GET', path: '/trace/{version}' },
    uses: ['diagnostics', 'placement'],
    handler: async ({ services }, [version], options) => {
      const { storedNames } = services.placement.resolve(getBucket(options));
      const lacksShard = storedNames.length > 1 && options.shard === undefined;
      const bucket = storedNames[options.shard ?? 0];
      if (lacksShard || bucket === undefined) {
        throw invalidArgument(
          `option "shard" must be from 0 to ${storedNames.length - 1}`,
          '`explain` returns the shard of a key',
        );
      }
      const query = await services.diagnostics.monitor.loadQuery();
      return { value: await query.trace({ bucket, version }) };
    },
  }),
  defineOperation({
    name: 'recentMetrics',
    summary: 'returns ten minutes of metric samples: calls, writes, latency, redundancy, lag, memory, disk',
    output: ({ reply, recentMetrics }) => reply(recentMetrics),
    access: 'read',
    resource: 'cluster',
    http: { method: 'GET', path: '/recent-metrics' },
    uses: ['diagnostics'],
    handler: ({ services }) => ({ value: services.diagnostics.recorder.read() }),
  }),
  defineOperation({
    name: 'fault',
    summary:
      'partitions, slows or heals the links of a demo cluster, or stops, kills or starts one of its peers',
    args: [FAULT],
    output: ({ reply, demo }) => reply(demo),
    access: 'admin',
    resource: 'everything',
    http: { method: 'POST', path: '/fault' },
    uses: ['faultInjector'],
    handler: async ({ services: { faultInjector } }, [fault]) => {
      if (faultInjector) return { value: await faultInjector.injectFault(fault) };
      throw new RumeurError('FORBIDDEN', 'faults can only be injected into a demo cluster', {
        hint: 'start one with `rumeur demo`',
      });
    },
  }),
];
