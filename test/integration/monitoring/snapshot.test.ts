/** Checks the invariant "Honest health": the projections of one snapshot agree with each other. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { type ConfigInput, parseConfig } from '../../../src/config/config.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { PeerNode } from '../../../src/node/peer-node.ts';
import { buildNodeSummary } from '../../../src/reporting/snapshot/build-node-summary.ts';
import { summarizeReach } from '../../../src/reporting/snapshot/build-peer-report.ts';
import { buildStatus } from '../../../src/reporting/snapshot/build-status.ts';
import { listWriteErrors } from '../../../src/reporting/snapshot/list-write-errors.ts';
import { GAUGES } from '../../../src/reporting/snapshot/metric-definitions.ts';
import type { StatusSnapshot } from '../../../src/reporting/snapshot/status-snapshot.ts';
import { ReplicaInspector } from '../../../src/runtime/inspection/replica-inspector.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

async function open(fields: Partial<ConfigInput> = {}): Promise<PeerNode> {
  const config = parseConfig({ port: 0, dataDir: fixture.folder, log: { level: 'silent' }, ...fields });
  return fixture.track(await PeerNode.open(config, Date.now, {}));
}

/** Returns what each projection says about the readiness of the peer, and about writes to a bucket. */
function project(snapshot: StatusSnapshot, bucket: string): Record<'ready' | 'writable', object> {
  const status = buildStatus(snapshot);
  const summary = buildNodeSummary(snapshot, { traced: [], writes: [], arrivals: [] }).status;
  const isSet = (metric: string, label?: string): boolean => {
    const gauge = GAUGES.find(({ name }) => name === metric);
    const samples = gauge?.read({ ...status, snapshot, connectors: [], diskSpace: undefined });
    return samples?.find(({ labels }) => labels[0] === label)?.value === 1;
  };
  const { store, sync } = snapshot.readiness;
  return {
    ready: {
      status: !status.notReady,
      summary: !summary.notReady,
      probe: !store && !sync,
      metric: isSet('ready'),
      report: summarizeReach(snapshot, 0).isServing,
    },
    writable: {
      status: !status.buckets[bucket]?.writeError,
      summary: !summary.buckets[bucket]?.writeError,
      probe: !listWriteErrors(snapshot).has(bucket),
      metric: isSet('writable', bucket),
    },
  };
}

function expectAgreement(node: PeerNode, bucket: string, isReady: boolean, isWritable: boolean): void {
  const { ready, writable } = project(node.services.status.snapshot(), bucket);
  expect(ready).toEqual({
    status: isReady,
    summary: isReady,
    probe: isReady,
    metric: isReady,
    report: isReady,
  });
  expect(writable).toEqual({
    status: isWritable,
    summary: isWritable,
    probe: isWritable,
    metric: isWritable,
  });
}

test('all projections show a healthy peer as ready and writable', async () => {
  expectAgreement(await open(), 'default', true, true);
});

test('all projections show a new peer that reaches no seed as not ready, but writable', async () => {
  expectAgreement(await open({ peers: await findFreePorts(1) }), 'default', false, true);
});

test('all projections show only the bucket without a leader as not writable', async () => {
  const buckets = { default: {}, locks: { policy: 'leader', voters: 3 } } as const;
  const node = await open({ peers: await findFreePorts(2), buckets });
  expectAgreement(node, 'locks', false, false);
  expectAgreement(node, 'default', false, true);
});

test('all projections show a peer that refuses writes as neither ready nor writable', async () => {
  const node = await open();
  node.services.engine.writeRefusal = new RumeurError('READ_ONLY', 'this peer is stopping');
  expectAgreement(node, 'default', false, false);
});

test('a snapshot reads a section once, and only if a projection uses it', async () => {
  const node = await open();
  const replication = jest.spyOn(ReplicaInspector.prototype, 'replication');
  const snapshot = node.services.status.snapshot();
  expect(snapshot.readiness.notReady).toBeUndefined();
  expect(listWriteErrors(snapshot).size).toBe(0);
  expect(replication).not.toHaveBeenCalled();
  buildStatus(snapshot);
  buildStatus(snapshot, 'default');
  expect(replication).toHaveBeenCalledTimes(1);
});
