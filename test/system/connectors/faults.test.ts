/**
 * Three peer processes take writes and host a PostgreSQL and a Redis connector, while runners and targets
 * fail. The tests are the steps of one scenario. After each fault, both targets must become equal to the
 * source, and the history that their servers have recorded must show no key going back.
 */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Database } from '../../../src/client/connect.ts';
import { type ConnectorStatus, getConnector } from '../../../src/connectors/index.ts';
import type { ConfigInput } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Proxy } from '../../tools/proxy.ts';
import { DelayingProxy } from '../../integration/connectors/faults/delaying-proxy.ts';
import {
  createPostgresTarget,
  createRedisTarget,
  type RecordedTarget,
} from '../../integration/connectors/faults/recorded-targets.ts';
import { findRegressions, SourceWorkload } from '../../integration/connectors/faults/workload.ts';

const OUTAGE_MS = 60_000;
const STEP_TIMEOUT_MS = 180_000;
const PATIENCE = { withinMs: 90_000, everyMs: 100 };

interface Host {
  readonly peer: TestPeer;
  readonly port: number;
  readonly db: Database;
  /** The path from this peer to each target. */
  readonly proxies: ReadonlyMap<RecordedTarget, DelayingProxy>;
}

const cluster = new Cluster();
const targets = [createPostgresTarget(), createRedisTarget()];
const hosts: Host[] = [];
/** The connections between peers, which `from` and `to` identify by their ports. */
const links: { readonly from: number; readonly to: number; readonly proxy: Proxy }[] = [];
const workload = new SourceWorkload();

beforeAll(async () => {
  await Promise.all(targets.map((target) => target.server.start().then(() => target.prepare())));
  const ports = await findFreePorts(3);
  for (const from of ports) {
    for (const to of ports) {
      if (from !== to) links.push({ from, to, proxy: await Proxy.to(to) });
    }
  }
  const startHost = async (port: number, i: number): Promise<void> => {
    const proxies = new Map(targets.map((target) => [target, new DelayingProxy(target.server.url)]));
    const connectors: Record<string, object> = {};
    for (const [{ name, to }, proxy] of proxies) {
      connectors[name] = {
        from: { bucket: 'default' },
        to: { ...to, url: await proxy.listen() },
        lockTtlMs: 4000,
      };
    }
    const name = `peer${i}`;
    const peers = links.filter(({ from }) => from === port).map(({ proxy }) => proxy.port);
    // Peers also dial advertised addresses. Advertise a dead port, so that no link bypasses the proxies.
    const advertise = `http://127.0.0.1:${i + 1}`;
    const gossip = { discovery: false, dialBackoffMs: [50, 500] as const };
    const config = { name, port, advertise, peers, gossip, connectors };
    const peer = await cluster.start(name, config as ConfigInput);
    hosts.push({ peer, proxies, port, db: await connect(`127.0.0.1:${port}`) });
  };
  await Promise.all(ports.map(startHost));
  await waitForVoters();
}, STEP_TIMEOUT_MS);

afterAll(async () => {
  await cluster.stop();
  await workload.stop();
  for (const { db, proxies } of hosts) {
    await db.close();
    for (const proxy of proxies.values()) proxy.close();
  }
  await Promise.all(links.map(({ proxy }) => proxy.close()));
  await Promise.all(targets.map(({ server }) => server.stop()));
}, STEP_TIMEOUT_MS);

const listOthers = (host?: Host): Host[] => hosts.filter((other) => other !== host);

/** Waits until a runner other than `former` has delivered more records, and returns its status. */
async function waitForProgress({ name }: RecordedTarget, former?: Host): Promise<ConnectorStatus> {
  const [{ db }] = listOthers(former) as [Host];
  const since = Date.now();
  const probe = async (): Promise<ConnectorStatus> => {
    const status = await getConnector(db, name);
    const { state, runner, delivered, updatedAt } = status;
    const hasNewRunner = state === 'streaming' && runner !== former?.peer.name;
    const hasProgressed = delivered > 0 && updatedAt > since;
    if (hasNewRunner && hasProgressed) return status;
    throw new Error(JSON.stringify(status));
  };
  return eventually(`the connector ${name} delivers changes`, probe, PATIENCE);
}

/** Runs a fault once for each peer that is a runner, so that it affects every connector at least once. */
async function forEachRunner(fault: (host: Host, own: RecordedTarget[]) => Promise<void>): Promise<void> {
  let remaining = targets;
  while (remaining.length > 0) {
    const statuses = await Promise.all(remaining.map((target) => waitForProgress(target)));
    const runners = statuses.map(({ runner }) => runner);
    const [chosenRunner] = runners;
    const own = remaining.filter((_, i) => runners[i] === chosenRunner);
    remaining = remaining.filter((target) => !own.includes(target));
    await fault(hosts.find(({ peer }) => peer.name === chosenRunner) as Host, own);
    await waitForVoters();
  }
}

/** The next fault must find all three peers voting, or it would leave the state bucket without a majority. */
async function waitForVoters(): Promise<void> {
  for (const { db } of hosts) {
    const options = { bucket: 'connectors', consistency: 'linearizable' } as const;
    const isReady = async (): Promise<boolean> => {
      // The key never exists. This linearizable read throws until the bucket has a leader.
      if (await db.has('absent', options)) return false;
      const { voters } = await db.voters({ bucket: 'connectors' });
      return voters.length === 3;
    };
    await eventually('the state bucket has three voters', isReady, PATIENCE);
  }
}

async function expectEqualToSource(target: RecordedTarget): Promise<void> {
  const isEqual = async (): Promise<true> => {
    const copy = await target.read();
    for (const { db } of hosts) {
      const entries = await db.entries().toArray();
      const source = Object.fromEntries(entries.map(({ key, value }) => [key, value]));
      expect(Object.fromEntries(copy)).toEqual(source);
      // The comparison counts only after the last value with a TTL has expired.
      expect(entries.filter(({ expiresAt }) => expiresAt !== undefined)).toEqual([]);
    }
    return true;
  };
  await eventually(`${target.name} equals the source`, isEqual, { ...PATIENCE, everyMs: 300 });
}

async function expectNoRegressions(): Promise<void> {
  const found: string[] = [];
  for (const target of targets) {
    for (const problem of findRegressions(workload.writes, await target.readHistory())) {
      found.push(`${target.name}: ${problem}`);
    }
  }
  expect(found).toEqual([]);
}

/** Writes some keys and then a marker, and waits until the given targets have the marker. */
async function writeMarker(
  db: Database,
  keys: readonly string[],
  to: readonly RecordedTarget[],
  withinMs: number,
): Promise<void> {
  const first = workload.writes.length;
  await workload.writeAll(db, [...new Set(keys), 'marker'], 'set');
  for (const target of to) {
    const hasMarker = async (): Promise<boolean> =>
      (await target.readHistory()).some(({ key, write = -1 }) => key === 'marker' && write >= first);
    await eventually(`${target.name} has the marker`, hasMarker, { ...PATIENCE, withinMs });
  }
}

function step(title: string, fault: () => Promise<void>): void {
  const run = async (): Promise<void> => {
    const first = workload.writes.length;
    workload.start(hosts.map(({ db }) => db));
    await fault().finally(() => workload.stop());
    // The history explains a difference better than a comparison that times out, so it is also checked first.
    await expectNoRegressions();
    for (const target of targets) {
      await expectEqualToSource(target);
      const history = await target.readHistory();
      expect(history.some(({ write = -1 }) => write >= first)).toBe(true);
    }
    await expectNoRegressions();
  };
  test(`the targets follow the source and never go back: ${title}`, run, STEP_TIMEOUT_MS);
}

step('kill -9 of the targets', async () => {
  const restart = async (target: RecordedTarget): Promise<void> => {
    await waitForProgress(target);
    await target.server.kill();
    await target.server.start();
    await waitForProgress(target);
  };
  await Promise.all(targets.map(restart));
});

// The restarts also put the peers in the same order in both lock queues, which halves the later steps.
step('the targets are down for a minute, while keys are deleted and every peer restarts', async () => {
  const [{ db }] = hosts as [Host];
  // An ordinary cursor expires after 5,000 deletes.
  const keys = Array.from({ length: 5500 }, (_, i) => `bulk-${i}`);
  await workload.writeAll(db, keys, 'set');
  for (const target of targets) {
    await eventually(
      `${target.name} has the keys`,
      async () => (await target.read()).has('bulk-5499'),
      PATIENCE,
    );
  }
  await Promise.all(targets.map(({ server }) => server.kill()));
  const outage = sleep(OUTAGE_MS);
  await workload.writeAll(db, keys, 'delete');
  for (const { peer } of hosts) {
    await peer.kill('SIGTERM');
    await peer.start();
    await waitForVoters();
  }
  await outage;
  await Promise.all(targets.map(({ server }) => server.start()));
  const statuses = await Promise.all(targets.map((target) => waitForProgress(target)));
  expect(statuses.map(({ copies }) => copies)).toEqual([0, 0]);
});

step('kill -9 of the runner', () =>
  forEachRunner(async (host, own) => {
    await host.peer.kill('SIGKILL');
    await Promise.all(own.map((target) => waitForProgress(target, host)));
    await host.peer.start();
  }),
);

step('kill -9 of a runner that has delivered writes which the other peers lack', () =>
  forEachRunner(async (host, own) => {
    const cut = links.filter(({ from, to }) => from === host.port || to === host.port);
    for (const { proxy } of cut) proxy.partition();
    // On a stalled machine, the runner can lose its lock first. This step then repeats the previous one.
    const isAhead = await writeMarker(host.db, [], own, 3000).then(
      () => true,
      () => false,
    );
    await host.peer.kill('SIGKILL');
    for (const { proxy } of cut) proxy.heal();
    const [{ db }] = listOthers(host) as [Host];
    const targetsAhead = isAhead ? own : [];
    for (const { name } of targetsAhead) {
      const isWaiting = async (): Promise<boolean> => {
        const { state, runner } = await getConnector(db, name);
        return state === 'waiting' && runner !== host.peer.name;
      };
      await eventually(`the successor of ${name} waits for the missing writes`, isWaiting, PATIENCE);
    }
    await host.peer.start();
  }),
);

step('a frozen runner wakes up, and its last batch arrives late', () =>
  forEachRunner(async (host, own) => {
    const proxies = own.map((target) => host.proxies.get(target) as DelayingProxy);
    for (const proxy of proxies) proxy.hold();
    await eventually(
      'a batch is in flight',
      () => proxies.every(({ heldText }) => heldText !== ''),
      PATIENCE,
    );
    process.kill(host.peer.pid as number, 'SIGSTOP');
    // The successor delivers a newer value for each key of the late batch, so only the fence protects them.
    const [{ db }] = listOthers(host) as [Host];
    const keys = proxies.flatMap(({ heldText }) => heldText.match(/(hot|rare)-\d+/g) ?? []);
    await writeMarker(db, keys, own, PATIENCE.withinMs);
    await Promise.all(proxies.map((proxy) => proxy.release()));
    process.kill(host.peer.pid as number, 'SIGCONT');
  }),
);
