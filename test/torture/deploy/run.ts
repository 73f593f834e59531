import { setTimeout as sleep } from 'node:timers/promises';
import { LOCK_TTL_MS } from '../../../src/contract/lock-retry.js';
import { eventually } from '../../tools/eventually.js';
import { Audience, type StepImpact } from './audience.js';
import type { Recorder } from './recorder.js';
import type { Service } from './service.js';
import { type Host, SETUPS, Testbed, type TestbedOptions } from './testbed.js';
import { Users } from './users.js';

/** The traffic continues for this long between two steps. */
const STEP_PAUSE_MS = 1000;
const PROXIED_SOCKETS = 3;

interface Step extends StepImpact {
  readonly name: string;
  readonly run: () => Promise<void>;
}

/** Runs one deploy. The recorder receives the result, including a step that has failed. */
export async function runDeploy(options: TestbedOptions): Promise<void> {
  const { recorder } = options;
  const testbed = new Testbed(options);
  const audience = new Audience(recorder);
  let users: Users | undefined;
  try {
    await testbed.start((hostCount) => console.error(`  ${hostCount} hosts are running`));
    await waitForJob(recorder);
    // Sockets behind nginx gather at few processes, so each process also gets one of its own.
    for (let i = 0; i < PROXIED_SOCKETS; i++) audience.add(`proxied${i}`, testbed.appProxy.url, testbed.ca);
    listenAt(testbed.apps, testbed, audience);
    users = new Users(testbed.appProxy.url, testbed.ca, SETUPS[options.setup].pace, audience, recorder);
    const steps = planSteps(testbed, audience);
    for (const [i, step] of steps.entries()) {
      console.error(
        `  step ${i + 1} of ${steps.length}, ${recorder.problems.length} problems so far: ${step.name}`,
      );
      recorder.beginStep(step.name);
      await step.run();
      await sleep(STEP_PAUSE_MS);
      await waitForJob(recorder);
      await audience.check(step);
    }
  } catch (error) {
    recorder.addProblem('failed steps', (error as Error).message);
  } finally {
    await users?.stop();
    audience.close();
    await testbed.close();
  }
}

async function waitForJob(recorder: Recorder): Promise<void> {
  const { jobs } = recorder;
  await eventually('a process runs the job', () => recorder.jobs > jobs);
}

function listenAt(apps: readonly Service[], { ca }: Testbed, audience: Audience): void {
  for (const { name, port } of apps) audience.add(name, `http://127.0.0.1:${port}`, ca);
}

function planSteps(testbed: Testbed, audience: Audience): Step[] {
  const { hosts } = testbed;
  const addHost: Step = {
    name: 'add a host',
    async run() {
      const { apps } = await testbed.addHost();
      listenAt(apps, testbed, audience);
    },
  };
  // The first host is a seed and a voter.
  const removed = [hosts[0], hosts.at(-1)] as Host[];
  return [
    { name: 'warm up', run: () => sleep(STEP_PAUSE_MS) },
    ...hosts.flatMap((host) => planPeerRestart(testbed, host)),
    ...hosts.flatMap(planAppRestarts),
    addHost,
    addHost,
    ...removed.flatMap((host) => planRemoval(testbed, audience, host)),
    {
      name: 'wait until a lock without renewals would be lost',
      run: () => sleep(LOCK_TTL_MS - STEP_PAUSE_MS),
    },
  ];
}

function planPeerRestart(testbed: Testbed, host: Host): Step[] {
  const peer = host.standalonePeer;
  if (!peer) return [];
  const run = async (): Promise<void> => {
    await peer.stop();
    await testbed.startPeer(host);
  };
  return [{ name: `restart ${peer.name}`, mayChangePeers: 'all', run }];
}

function planAppRestarts(host: Host): Step[] {
  return host.apps.map((app) => ({
    name: `restart ${app.name}`,
    ...getImpactOfStop(host, app),
    async run() {
      await app.stop();
      await app.start();
    },
  }));
}

function planRemoval(testbed: Testbed, audience: Audience, host: Host): Step[] {
  const removals = host.apps.map((app) => ({
    name: `remove ${app.name}`,
    ...getImpactOfStop(host, app),
    async run() {
      await testbed.removeApp(host, app);
      audience.remove(app.name);
    },
  }));
  const decommission: Step = {
    name: `decommission ${host.name}`,
    mayChangePeers: host.standalonePeer ? 'all' : [],
    run: () => testbed.decommission(host),
  };
  return [...removals, decommission];
}

function getImpactOfStop(host: Host, app: Service): StepImpact {
  if (host.standalonePeer) return { stops: app.name };
  // The process may own the peer that the others of its host share.
  const others = host.apps.filter((other) => other !== app);
  return { stops: app.name, mayChangePeers: others.map(({ name }) => name) };
}
