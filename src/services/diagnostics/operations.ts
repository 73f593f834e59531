import { RumeurError } from '../../model/base/errors.js';
import { isDotText } from '../../model/vector/dot.js';
import type { Operation } from '../../contract/operation.js';
import type { Services } from '../services.js';
import { MAX_DELAY_MS, type Fault } from '../../contract/types/demo-topology.js';
import type { Trace } from '../../contract/types/diagnostics.js';

/** @throws `ARGUMENT_INVALID`, `BUCKET_UNKNOWN`, `OVERLOADED` */
export function traceAt(service: Services, version: unknown, bucket = 'default'): Promise<Trace> {
  if (typeof version !== 'string' || !isDotText(version))
    throw new RumeurError('ARGUMENT_INVALID', 'invalid version id', {
      hint: 'name a write as set, entries or explain tell it',
    });
  service.kv.policy(bucket);
  return service.diagnostics.monitor.trace({ bucket, version });
}

/** @throws `ARGUMENT_INVALID` */
async function parseFault(given: unknown): Promise<Fault> {
  const { fault } = await import('../../contract/schemas/diagnostics.js');
  const { data } = fault.safeParse(given);
  if (data) return data;
  throw new RumeurError('ARGUMENT_INVALID', 'invalid fault', {
    hint: `do is cut, heal or slow, with links such as [["peer1", "peer2"]] or without, slow with delayMs up to ${MAX_DELAY_MS}; or stop, kill or start, with peer`,
  });
}

/** The rows of the table of operations that are about the whole cluster. */
export const DIAGNOSTICS_OPERATIONS = [
  {
    name: 'clusterStatus',
    args: [],
    options: [],
    about: 'returns the links, replication lag and recent writes of every peer',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/cluster-status' },
    run: async ({ service }) => ({ value: await service.diagnostics.monitor.clusterStatus() }),
  },
  {
    name: 'nodeSummary',
    args: [],
    options: [],
    about: 'returns the summary that this peer contributes to the cluster status',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/node-summary' },
    run: ({ service }) => ({ value: JSON.parse(service.diagnostics.monitor.nodeSummary()) as unknown }),
  },
  {
    name: 'trace',
    args: ['version'],
    options: ['bucket'],
    about: 'tells who had a write after how many milliseconds, from whom, over how many hops',
    access: 'read',
    touches: 'everything',
    http: { method: 'GET', path: '/trace/{version}' },
    run: async ({ service }, [version], { bucket }) => ({ value: await traceAt(service, version, bucket) }),
  },
  {
    name: 'recentMetrics',
    args: [],
    options: [],
    about: 'returns ten minutes of metric samples: writes, latency, redundancy, lag, memory, disk',
    access: 'read',
    touches: 'cluster',
    http: { method: 'GET', path: '/recent-metrics' },
    run: ({ service }) => ({ value: service.diagnostics.monitor.recentMetrics() }),
  },
  {
    name: 'fault',
    args: ['fault'],
    options: [],
    about: 'cuts, slows or heals links of a demo, or stops, kills or starts one of its peers',
    access: 'admin',
    touches: 'everything',
    http: { method: 'POST', path: '/fault' },
    run: async ({ service }, [fault]) => ({
      value: await service.diagnostics.monitor.injectFault(await parseFault(fault)),
    }),
  },
] as const satisfies readonly Operation[];
