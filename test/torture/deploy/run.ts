import { setTimeout as sleep } from 'node:timers/promises';
import { LOCK_TTL_MS } from '../../../src/contract/lock-retry.ts';
import { eventually } from '../../tools/eventually.ts';
import { Audience, type StepImpact } from './audience.ts';
import { measureIdleCpu } from './idle-cpu.ts';
import type { Recorder } from './recorder.ts';
import type { Service } from './service.ts';
import { type Host, type Pace, SEED_COUNT, Testbed, type TestbedOptions } from './testbed.ts';
import { Users } from './users.ts';

/** The traffic continues for this long between two steps. */
const STEP_PAUSE_MS = 1000;
const PROXIED_SOCKETS = 3;
/** The lock of a killed holder lasts for its TTL, and an election restarts that TTL. */
const JOB_TIMEOUT_MS = 2 * LOCK_TTL_MS;
/** With less idle time than this, a lack of CPU can explain a low rate. */
const MIN_IDLE_PERCENT = 25;

interface Step extends StepImpact {
  readonly name: string;
  readonly run: () => Promise<void>;
}

export const PROFILES = { planned: planChanges, kill: planKills };
export type ProfileName = keyof typeof PROFILES;

/** Runs one deploy. The recorder receives the result, including a step that has failed. */
export async function runDeploy(profile: ProfileName, pace: Pace, options: TestbedOptions): Promise<void> {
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
    users = new Users(testbed.appProxy.url, testbed.ca, pace, audience, recorder);
    const getRunRate = recorder.measureRate();
    const warmUp: Step = { name: 'warm up', run: () => sleep(STEP_PAUSE_MS) };
    const steps = [warmUp, ...PROFILES[profile](testbed, audience)];
    for (const [i, step] of steps.entries()) {
      console.error(
        `  step ${i + 1} of ${steps.length}, ${recorder.problems.length} problems so far: ${step.name}`,
      );
      recorder.beginStep(step.name);
      const getStepRate = recorder.measureRate();
      const getIdlePercent = measureIdleCpu();
      await step.run();
      await sleep(STEP_PAUSE_MS);
      await waitForJob(recorder);
      await audience.check(step);
      const rate = getStepRate();
      const idlePercent = getIdlePercent();
      recorder.endStep(rate, idlePercent);
      recorder.rate = getRunRate();
      // The shoppers arrive during the warm-up.
      if (step !== warmUp && rate < pace.minRate) {
        const kind = idlePercent < MIN_IDLE_PERCENT ? 'low rates on a busy CPU' : 'low rates';
        const detail = `${rate} carts per second, expected at least ${pace.minRate}, CPU ${idlePercent}% idle`;
        recorder.addProblem(kind, detail);
      }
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
  await eventually('a process runs the job', () => recorder.jobs > jobs, { withinMs: JOB_TIMEOUT_MS });
}

function listenAt(apps: readonly Service[], { ca }: Testbed, audience: Audience): void {
  for (const { name, port } of apps) audience.add(name, `http://127.0.0.1:${port}`, ca);
}

function planKills(testbed: Testbed, audience: Audience): Step[] {
  // The first hosts are the voters, so one of the kills hits the leader.
  const voters = testbed.hosts.slice(0, SEED_COUNT);
  const steps = voters.flatMap((host) => planKill(testbed, audience, host, host.apps));
  const sharing = voters.find(({ apps, standalonePeer }) => !standalonePeer && apps.length > 1);
  // The first process of a host owns its peer.
  if (sharing) steps.push(...planKill(testbed, audience, sharing, sharing.apps.slice(0, 1)));
  return steps;
}

/** Kills the peer of a host with these processes of the application, and starts them again. */
function planKill(testbed: Testbed, audience: Audience, host: Host, apps: Service[]): Step[] {
  const peer = host.standalonePeer;
  const stops = apps.map(({ name }) => name);
  const isWholeHost = apps.length === host.apps.length;
  const target = isWholeHost ? host.name : stops.join();
  const kill: Step = {
    name: `kill ${target}`,
    stops,
    mayLosePeer: (peer ? testbed.apps : host.apps).map(({ name }) => name),
    // A killed peer may also have relayed the broadcasts of others.
    mayChangePeers: 'all',
    async run() {
      await testbed.kill(peer ? [peer, ...apps] : apps);
      for (const name of stops) audience.remove(name);
      await outlastLock();
    },
  };
  const start: Step = {
    name: `start ${target}`,
    async run() {
      if (peer) await testbed.startPeer(host);
      for (const app of apps) await app.start();
      listenAt(apps, testbed, audience);
    },
  };
  return [kill, start];
}

const outlastLock = (): Promise<void> => sleep(LOCK_TTL_MS - STEP_PAUSE_MS);

function planChanges(testbed: Testbed, audience: Audience): Step[] {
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
    ...hosts.flatMap((host) => planPeerRestart(testbed, host)),
    ...hosts.flatMap(planAppRestarts),
    addHost,
    addHost,
    ...removed.flatMap((host) => planRemoval(testbed, audience, host)),
    { name: 'wait until a lock without renewals would be lost', run: outlastLock },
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
  if (host.standalonePeer) return { stops: [app.name] };
  // The process may own the peer that the others of its host share.
  const others = host.apps.filter((other) => other !== app);
  return { stops: [app.name], mayChangePeers: others.map(({ name }) => name) };
}
