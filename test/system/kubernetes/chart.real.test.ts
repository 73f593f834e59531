/** Installs the chart on a real API server. No pod runs here; cluster.long.test.ts runs them. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseConfig } from '../../../src/config/config.ts';
import { EnvironmentOverrides } from '../../../src/config/environment.ts';
import { configSchema } from '../../../src/config/schema.ts';
import { VERSION } from '../../../src/model/base/package-version.ts';
import { parseSteps } from '../../tools/doc-steps.ts';
import { readPage, ROOT } from '../../tools/markdown.ts';
import { ControlPlane } from './control-plane.ts';
import type { Pod } from './pod-types.ts';

const CHART = 'deploy/helm/rumeur';
const IMAGE = '--set image.repository=example/rumeur';
const ALL_OPTIONS = '--values test/system/kubernetes/all-options.yaml';
const TIMEOUT_MS = 120_000;

const directory = mkdtempSync(join(tmpdir(), 'rumeur-chart-'));
const plane = new ControlPlane(directory);

beforeAll(async () => {
  await plane.start();
  await plane.defineServiceMonitors();
}, 180_000);

afterAll(async () => {
  await plane.stop();
  rmSync(directory, { recursive: true, force: true });
});

/** Helm and kubectl print the API server's warnings on stderr. */
async function runWithoutWarning(command: string): Promise<string> {
  const { stdout, stderr } = await plane.run(command);
  expect(stderr).toBe('');
  return stdout;
}

const readTemplate = async (path: string): Promise<Pod> =>
  (await plane.get<{ spec: { template: Pod } }>(path, 'apis/apps/v1')).spec.template;

const readData = async (path: string) => (await plane.get<{ data: Record<string, string> }>(path)).data;

const readBudget = async (name: string): Promise<number> =>
  (await plane.get<{ spec: { maxUnavailable: number } }>(`poddisruptionbudgets/${name}`, 'apis/policy/v1'))
    .spec.maxUnavailable;

/** Parses the config file and the variables as the first pod would. */
async function readConfig(name: string) {
  const [container] = (await readTemplate(`statefulsets/${name}`)).spec.containers;
  const resolveValue = (value: string | undefined): string => {
    const podName = `${name}-0`;
    if (value === undefined) return podName;
    return value.replace('$(RUMEUR_NAME)', podName);
  };
  const entries = container?.env ?? [];
  const variables = Object.fromEntries(entries.map((entry) => [entry.name, resolveValue(entry.value)]));
  const configMap = await readData(`configmaps/${name}`);
  const file: unknown = JSON.parse(configMap['rumeur.json'] ?? '');
  const environment = new EnvironmentOverrides(variables, { isOnlySource: false });
  expect(environment.warnings).toEqual([]);
  return { ...parseConfig(file, name, undefined, environment), variables };
}

test('the chart passes helm lint, and has the version of the package', async () => {
  for (const values of [IMAGE, ALL_OPTIONS]) await runWithoutWarning(`helm lint --strict ${CHART} ${values}`);
  expect(readFileSync(join(ROOT, CHART, 'Chart.yaml'), 'utf8')).toContain(`appVersion: ${VERSION}\n`);
});

test('the values schema accepts every config field that the chart does not set itself', () => {
  const schema = JSON.parse(readFileSync(join(ROOT, CHART, 'values.schema.json'), 'utf8')) as {
    properties: { config: { properties: object } };
  };
  const reserved = `$schema name port advertise peers dataDir storage buckets backup restoreFrom temporary
    handoverTimeoutMs`.split(/\s+/);
  const accepted = Object.keys(schema.properties.config.properties);
  const configurable = Object.keys(configSchema.shape).filter((name) => !reserved.includes(name));
  expect(accepted.sort()).toEqual(configurable.sort());
});

test.each([
  ['image.repository=', 'image.repository is required'],
  ['replicas=3', 'replicas'],
  ['replicaCount=0', 'replicaCount'],
  ['buckets.Seats.policy=lww', 'Seats'],
  ['buckets.seats.policy=raft', 'policy'],
  ['buckets.default.voters=3', 'default'],
  ['buckets.seats.policy=leader,replicaCount=2', 'buckets.seats needs 3 voters, but replicaCount is 2'],
  ['config.port=4000', 'port'],
  ['resources.limits.memory=1G', 'memory'],
  ['backup.to=backups', 'backup'],
  ['serviceMonitor.enabled=true', 'serviceMonitor.tokenSecret is required'],
])('the chart rejects %s', async (value, message) => {
  await expect(plane.run(`helm template ${CHART} ${IMAGE} --set ${value}`)).rejects.toMatchObject({
    stderr: expect.stringContaining(message),
  });
});

test(
  'the defaults install without a warning, and only a config change replaces the pods',
  async () => {
    const notes = await runWithoutWarning(`helm install a ${CHART} ${IMAGE}`);
    expect(notes).toContain('kubectl exec --namespace default a-rumeur-0 -- rumeur fingerprint --cluster');
    expect(await readConfig('a-rumeur')).toMatchObject({
      security: { mode: 'required' },
      buckets: { default: { policy: 'lww' } },
      variables: { NODE_OPTIONS: '--max-old-space-size=614' },
    });
    expect(await readBudget('a-rumeur')).toBe(1);
    const secret = await readData('secrets/a-rumeur');
    const template = await readTemplate('statefulsets/a-rumeur');

    await runWithoutWarning(`helm upgrade a ${CHART} --reuse-values --set replicaCount=5`);
    expect(await readTemplate('statefulsets/a-rumeur')).toEqual(template);
    expect(await readBudget('a-rumeur')).toBe(2);

    await runWithoutWarning(`helm upgrade a ${CHART} --reuse-values --set buckets.seats.policy=leader`);
    expect(await readTemplate('statefulsets/a-rumeur')).not.toEqual(template);
    expect(await readBudget('a-rumeur')).toBe(1);
    expect(await readData('secrets/a-rumeur')).toEqual(secret);

    // This shows that the namespace would have warned about the other commands.
    const asRoot = `helm upgrade a ${CHART} --reuse-values --set podSecurityContext.runAsUser=0`;
    expect((await plane.run(asRoot)).stderr).toContain('would violate PodSecurity');
  },
  TIMEOUT_MS,
);

test(
  'every option installs without a warning, and reaches the peer',
  async () => {
    await runWithoutWarning(`helm install b ${CHART} ${ALL_OPTIONS}`);
    expect(await readConfig('b-rumeur')).toMatchObject({
      cluster: { name: 'shop', secretFile: '/etc/rumeur/secret' },
      host: '::',
      advertise: 'http://b-rumeur-0.b-rumeur-peers.default.svc.example.internal:3001',
      allowedHosts: expect.arrayContaining(['db.example.com', 'b-rumeur.default.svc']),
      buckets: { seats: { policy: 'leader', forward: false }, visits: { policy: 'counter' } },
      limits: { valueBytes: 2_097_152 },
      backup: { to: 's3://backups/shop', everyMs: 86_400_000, keep: 7 },
      variables: {
        NODE_OPTIONS: '--max-old-space-size=900',
        RUMEUR_RESTORE_FROM: 's3://backups/old',
        RUMEUR_GENERATION: 'second',
      },
    });
    expect(await readTemplate('statefulsets/b-rumeur')).toHaveProperty('spec.serviceAccountName', 'backups');
    expect(await readBudget('b-rumeur')).toBe(2);
    await expect(readData('secrets/b-rumeur')).rejects.toThrow('does not exist');
  },
  TIMEOUT_MS,
);

test(
  'the helm and kubectl apply commands of the guide succeed without a warning',
  async () => {
    const steps = parseSteps(readPage('docs/guides/kubernetes.md').text);
    const commands = steps.filter(({ text }) => /^(helm|kubectl apply) /.test(text));
    expect(commands.length).toBeGreaterThan(8);
    for (const { text } of commands) await runWithoutWarning(text.replace(' --wait', ''));
    // The API server enforces the security level only on pods, which no controller creates here.
    for (const path of ['deployments/shop', 'deployments/web']) {
      const pod = { metadata: { name: 'probe' }, spec: (await readTemplate(path)).spec };
      expect(await plane.call('/api/v1/namespaces/default/pods?dryRun=All', 'POST', pod)).toBeDefined();
    }
  },
  TIMEOUT_MS,
);
