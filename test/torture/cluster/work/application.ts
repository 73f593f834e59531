import { setTimeout as sleep } from 'node:timers/promises';
import { Choices } from '../choices.ts';
import type { WorkloadName } from '../plan.ts';
import type { Deployment } from '../testbed/deployment.ts';
import { createBankWorkloads } from './bank.ts';
import { CacheWorkload } from './caches.ts';
import { createCallOrderWorkload, createEmbeddedOrderWorkload } from './call-order.ts';
import { ConnectorWorkload } from './connector.ts';
import { createIntermittentFeeds } from './intermittent-feeds.ts';
import { JwtUser } from './jwt-user.ts';
import { createKeyWorkloads } from './keys.ts';
import { createLockWorkloads } from './locks.ts';
import { createTakeWorkload, createVisibleWorkload } from './next-request.ts';
import { createOneServerWorkload } from './one-server.ts';
import { createReaderWorkloads } from './readers.ts';
import { RemovalChecker } from './removal-checker.ts';
import { createSalesWorkload } from './sales.ts';
import { createSnapshotWorkload } from './snapshots.ts';
import { createTopicWorkloads } from './topics.ts';
import { createViewWorkload } from './views.ts';
import type { ClusterWorkload } from './workload.ts';

/** A caller pauses for up to this long for each peer and each caller, so that any plan fits into two cores. */
const THINK_MS = 3;
const MIN_CALLERS = 8;

const FACTORIES: Record<WorkloadName, (deployment: Deployment) => ClusterWorkload[]> = {
  values: (deployment) => createKeyWorkloads(deployment, 'values'),
  ttls: (deployment) => createKeyWorkloads(deployment, 'ttls'),
  tags: (deployment) => createKeyWorkloads(deployment, 'tags'),
  ephemeral: (deployment) => createKeyWorkloads(deployment, 'ephemeral'),
  counters: (deployment) => createKeyWorkloads(deployment, 'counters'),
  sessions: (deployment) => createKeyWorkloads(deployment, 'sessions'),
  // A connection costs far more than a call, so one caller is enough.
  reconnects: (deployment) => createKeyWorkloads(deployment, 'reconnects').slice(0, 1),
  jwt: (deployment) => [new JwtUser(deployment)],
  'call-order': (deployment) => [createCallOrderWorkload(deployment)],
  locks: createLockWorkloads,
  transactions: createBankWorkloads,
  watch: (deployment) => createReaderWorkloads(deployment, 'watch'),
  feed: (deployment) => createReaderWorkloads(deployment, 'feed'),
  consumer: (deployment) => createReaderWorkloads(deployment, 'consumer'),
  connector: (deployment) => [new ConnectorWorkload(deployment)],
};

/** Runs the workloads of a plan side by side. */
export class TestApplication {
  readonly workloads: readonly ClusterWorkload[];
  readonly connector: ConnectorWorkload | undefined;
  readonly removals: RemovalChecker;
  /** When the last call ended, in milliseconds since 1970. */
  lastCallAt = 0;
  isBackingUp = false;
  readonly #deployment: Deployment;
  #loops: Promise<void>[] = [];
  #isWorking = false;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
    this.removals = new RemovalChecker(deployment);
    const planned = deployment.plan.workloads.flatMap((name) => FACTORIES[name](deployment));
    // These feeds read only at checkpoints, so they hide no other fault, and every seed can have them.
    planned.push(createIntermittentFeeds(deployment));
    // These have their own keys and make few calls, so every seed has them too.
    planned.push(new CacheWorkload(deployment), createViewWorkload(deployment));
    planned.push(createVisibleWorkload(deployment), createTakeWorkload(deployment));
    planned.push(createSnapshotWorkload(deployment), createEmbeddedOrderWorkload(deployment));
    planned.push(createOneServerWorkload(deployment), ...createTopicWorkloads(deployment));
    planned.push(createSalesWorkload(deployment));
    this.workloads = deployment.plan.isAgeing ? [...planned, this.removals] : planned;
    this.connector = this.workloads.find((workload) => workload instanceof ConnectorWorkload);
  }

  resume(choose: Choices): void {
    if (this.#isWorking) return;
    this.#isWorking = true;
    this.#loops = this.workloads.map((workload) =>
      this.#repeat(workload, workload.ownChoices ?? new Choices(choose.nextSeed())),
    );
  }

  async #repeat(workload: ClusterWorkload, choose: Choices): Promise<void> {
    try {
      while (this.#isWorking && workload.work) {
        await workload.work(choose);
        this.lastCallAt = Date.now();
        const maxPauseMs =
          THINK_MS * this.#deployment.peers.length * Math.max(MIN_CALLERS, this.workloads.length);
        const isRacing = this.isBackingUp && workload.racesBackups;
        await sleep(isRacing ? THINK_MS : choose.integer(0, maxPauseMs));
      }
    } catch (error) {
      this.#deployment.recorder.fail(`workload ended: ${String(error)}`);
    }
  }

  /** Resolves when no call is in flight. The readers and the connector continue. */
  async pause(): Promise<void> {
    this.#isWorking = false;
    await Promise.all(this.#loops);
  }

  async stop(): Promise<void> {
    await this.pause();
    for (const workload of this.workloads) await workload.stop?.();
  }
}
