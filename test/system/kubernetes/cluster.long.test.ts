/**
 * Follows docs/guides/kubernetes.md on a real control plane, with the pods running as processes.
 * Each test continues with the cluster that the previous test has left. It needs root.
 * The logs of the last run are in .rumeur/kubernetes-logs.
 */
import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { once } from 'node:events';
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pipeline } from 'node:stream';
import type { Status } from '../../../src/contract/schemas/status.ts';
import { matchesDocumentedOutput, parseSteps } from '../../tools/doc-steps.ts';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage, ROOT } from '../../tools/markdown.ts';
import { Seaweed } from '../../tools/seaweed.ts';
import { ControlPlane } from './control-plane.ts';
import { Kubelet } from './kubelet.ts';
import { PodNetwork } from './pod-network.ts';
import type { Pod } from './pod-types.ts';

jest.setTimeout(400_000);

const GUIDE = readPage('docs/guides/kubernetes.md');
const [CLIENT, SIDECAR_CLIENT, EMBEDDED] = parseCodeBlocks(GUIDE)
  .filter(({ language }) => language === 'js')
  .map(({ text }) => text);

/** The programs of the guide, extended by the calls that the tests check. */
const PROGRAMS = {
  load: `${CLIENT}
    process.once('SIGTERM', () => process.exit());
    for (let i = 0; ; i++) {
      for (const name of ['default', 'seats']) {
        const bucket = db.bucket(name);
        await bucket.set('load/' + i, i).then(() => bucket.get('load/' + i)).then(
          (value) => console.log(value === i ? 'ok' : 'failed', name, 'load/' + i),
          (error) => console.log('failed', name, error.code, error.message),
        );
      }
      await new Promise((resolve) => setTimeout(resolve, 100));
    }`,
  shop: `${SIDECAR_CLIENT}
    const { hostname } = await import('node:os');
    await db.bucket('seats').set(hostname(), 'started');
    await db.set('durable/' + hostname(), 1, { acks: 'majority' });
    process.once('SIGTERM', () => db.set(hostname(), 'stopped').then(() => db.close()));`,
  web: `${EMBEDDED}
    process.prependOnceListener('SIGTERM', () => db.set(hostname(), 'stopped'));`,
};

const directory = mkdtempSync(join(tmpdir(), 'rumeur-kubernetes-'));
const plane = new ControlPlane(directory);
const network = new PodNetwork(directory);
const kubelet = new Kubelet(directory, plane, network, PROGRAMS);
const s3 = new Seaweed();
/** Forwards connections from the pods to SeaweedFS, which listens on loopback. */
const s3Gateway = createServer((socket) => {
  const { port } = new URL(s3.variables()['AWS_ENDPOINT_URL'] ?? '');
  pipeline(socket, connect(Number(port), '127.0.0.1'), socket, () => undefined);
});

beforeAll(async () => {
  await plane.start();
  plane.startControllers();
  await kubelet.start();
});

/** The number of failed calls that a test has expected, or that were already reported. */
let knownFailures = 0;

// In every test, no container may crash or fail a probe, and no call of the load may fail.
afterEach(() => {
  const failures = readCalls('failed').slice(knownFailures);
  knownFailures += failures.length;
  expect([...kubelet.problems.splice(0), ...failures]).toEqual([]);
});

afterAll(async () => {
  await kubelet.stop();
  s3Gateway.close();
  await Promise.all([plane.stop(), s3.stop()]);
  network.close();
  const filter = (path: string): boolean => path === directory || path.endsWith('.log');
  cpSync(directory, join(ROOT, '.rumeur/kubernetes-logs'), { recursive: true, filter });
  rmSync(directory, { recursive: true, force: true });
});

const waitUntil = <T>(what: string, probe: () => T | Promise<T>): Promise<T> =>
  eventually(what, probe, { withinMs: 90_000, everyMs: 1000 });

/** Runs the commands of a section. A command with a documented output is repeated until it prints that. */
async function follow(heading: string, variables: Record<string, string> = {}): Promise<void> {
  const section = GUIDE.text.split(/^###? /m).find((text) => text.startsWith(`${heading}\n`));
  const commands = parseSteps(section ?? '').filter(({ kind }) => kind === 'command');
  expect(commands).not.toEqual([]);
  for (const { text, prints } of commands) {
    // The pods have no DNS cache, so a rolling update can wait less than it does by default.
    const command = text.replace('helm install', '$& --set minReadySeconds=5');
    if (prints === undefined) {
      await plane.run(command, variables);
    } else {
      await waitUntil(text, async () => matchesDocumentedOutput((await plane.run(command)).stdout, prints));
    }
  }
}

const rumeur = async (pod: string, command: string): Promise<string> =>
  (await plane.run(`kubectl exec ${pod} -- rumeur ${command}`)).stdout.trim();

const listPods = async (selector = 'app.kubernetes.io/name=rumeur'): Promise<Pod[]> =>
  (await plane.get<{ items: Pod[] }>(`pods?labelSelector=${selector}`)).items;

const listUids = async (): Promise<string[]> => (await listPods()).map(({ metadata }) => metadata.uid);

const readCalls = (result: 'ok' | 'failed'): string[] =>
  kubelet.readLog('load').match(new RegExp(`^${result} .*$`, 'gm')) ?? [];

/** Waits until the load has made further successful calls in both buckets. */
async function waitForProgress(): Promise<void> {
  const before = readCalls('ok').length;
  await waitUntil('the load makes progress', () => {
    const calls = readCalls('ok').slice(before).join();
    return calls.includes('default') && calls.includes('seats');
  });
}

/** Waits until the three pods are the only members and voters, and until `pod` has the given writes. */
async function expectHealthy(pod: string, acknowledged = readCalls('ok')): Promise<void> {
  await waitUntil(`${pod} is healthy and complete`, async () => {
    await rumeur(pod, `set probe 1 --acks all`);
    const voters = await rumeur(pod, 'voters seats');
    expect(voters).toContain('3 of 3 voters are linked, 1 more may fail');
    const status = JSON.parse(await rumeur(pod, 'status --json')) as Status;
    const names = [pod, ...status.peers.map(({ name }) => name)];
    expect(names.sort()).toEqual(['rumeur-0', 'rumeur-1', 'rumeur-2']);
    expect(status.replacedMembers).toBeUndefined();
    const stored = new Set<string>();
    for (const bucket of ['default', 'seats']) {
      const keys = await rumeur(pod, `keys --bucket ${bucket}`);
      for (const key of keys.split('\n')) {
        stored.add(`ok ${bucket} ${key}`);
      }
    }
    expect(acknowledged.filter((call) => !stored.has(call))).toEqual([]);
    return true;
  });
}

async function startLoad(): Promise<void> {
  const env = ['token', 'fingerprint'].map((key) => ({
    name: `RUMEUR_${key.toUpperCase()}`,
    valueFrom: { secretKeyRef: { name: 'shop-rumeur', key } },
  }));
  const securityContext = { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } };
  await plane.call('/api/v1/namespaces/default/pods', 'POST', {
    metadata: { name: 'load' },
    spec: {
      securityContext: (await listPods())[0]?.spec.securityContext,
      containers: [{ name: 'load', image: 'load', env, securityContext }],
    },
  });
  await waitUntil('the load has started', () => readCalls('ok').length > 0);
}

test('three pods that start at once form one secure cluster', async () => {
  await follow('Install');
  await follow('Connect a client');
  await startLoad();
  await expectHealthy('rumeur-1');
});

test('a second release with a single peer becomes ready, and stays separate', async () => {
  await plane.run('helm install one deploy/helm/rumeur --wait --set image.repository=rumeur,replicaCount=1');
  expect(await rumeur('one-rumeur-0', 'keys')).toBe('');
  await plane.run('helm uninstall one --wait && kubectl delete pvc data-one-rumeur-0');
});

test('a rolling update fails no call', async () => {
  const before = await listUids();
  await follow('Change the config or the image');
  await waitForProgress();
  expect((await listUids()).filter((uid) => before.includes(uid))).toEqual([]);
  await expectHealthy('rumeur-0');
});

test('the cluster and its client recover when all pods are killed and get new addresses', async () => {
  const listAddresses = async () => (await listPods()).map(({ status }) => status.podIP);
  const before = await listAddresses();
  await plane.run('kubectl delete pod --selector app.kubernetes.io/name=rumeur --force');
  await waitUntil('every pod has another address', async () => {
    const addresses = await listAddresses();
    const changed = addresses.filter((address, i) => address && address !== before[i]);
    return changed.length === 3;
  });
  await expectHealthy('rumeur-2');
  await waitForProgress();
  knownFailures = readCalls('failed').length;
});

test('scaling from 3 to 5 to 3 restarts no other pod and fails no call', async () => {
  const before = await listUids();
  await follow('Scale up');
  await follow('Scale down');
  await waitForProgress();
  expect(await listUids()).toEqual(before);
  await expectHealthy('rumeur-0');
});

test('a voter that has lost its volume is replaced', async () => {
  const readId = async () => (JSON.parse(await rumeur('rumeur-1', 'status --json')) as Status).id;
  const before = await readId();
  await follow('Replace a lost volume');
  await waitForProgress();
  expect(await readId()).not.toBe(before);
  await expectHealthy('rumeur-1');
});

test.each([
  ['Add a sidecar container', 'shop'],
  ['Embed the peer in a Node.js application', 'web'],
])('temporary peers come and go, and hand over their last writes: %s', async (heading, app) => {
  await follow(heading);
  const names = (await listPods(`app=${app}`)).map(({ metadata }) => metadata.name);
  expect(names).not.toEqual([]);
  const sidecarPods = app === 'shop' ? names : [];
  for (const name of sidecarPods) {
    await waitUntil(`${name} has written`, () => rumeur('rumeur-0', `get durable/${name}`));
    expect(kubelet.readLog(name)).toMatch(/^Lyon$/m);
  }
  await plane.run(`kubectl delete deployment ${app} --cascade=foreground`);
  for (const name of names) {
    await waitUntil(`the last write of ${name} arrives`, () => rumeur('rumeur-0', `get ${name}`));
  }
  await expectHealthy('rumeur-0');
});

test('a lost cluster is rebuilt from its backup in S3', async () => {
  await s3.start();
  await once(s3Gateway.listen(0, network.testAddress), 'listening');
  const AWS_ENDPOINT_URL = `http://${network.testAddress}:${(s3Gateway.address() as AddressInfo).port}`;
  await plane.run('kubectl delete pod load');
  await follow('Schedule backups', { ...s3.variables(), AWS_ENDPOINT_URL });
  await waitUntil('a scheduled backup has succeeded', async () => {
    return (JSON.parse(await rumeur('rumeur-0', 'status --json')) as Status).backup?.lastSuccessAt;
  });
  await follow('Rebuild a lost cluster');
  await expectHealthy('rumeur-2');
  expect(await rumeur('rumeur-1', 'set 12 Ada --bucket seats')).toBe('OK');
});

test('a rebuilt cluster replaces a lost volume without going back to the backup', async () => {
  await follow('Replace a lost volume');
  await expectHealthy('rumeur-1', [...readCalls('ok'), 'ok seats 12']);
});

test('the token for Prometheus reads the metrics', async () => {
  await plane.defineServiceMonitors();
  await follow('Collect metrics');
  const { token = '' } = (await plane.get<{ data: Record<string, string> }>('secrets/rumeur-metrics')).data;
  const [pod] = await listPods();
  const url = `https://${pod?.status.podIP}:3001/metrics`;
  const scrape = `curl --fail --insecure --header 'Authorization: Bearer ${atob(token)}' ${url}`;
  expect((await plane.run(scrape)).stdout).toContain('rumeur_');
});
