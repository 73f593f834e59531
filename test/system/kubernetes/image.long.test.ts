/** Builds deploy/Dockerfile with buildah, and runs the image. It needs root and the npm registry. */
import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import {
  chownSync,
  cpSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { findProgram, requireProgram } from '../../tools/programs.ts';
import { CONTAINER_PATH, createBaseRoot, writeEnterScript } from './container-root.ts';
import { PodNetwork } from './pod-network.ts';

interface ImageConfig {
  readonly User: string;
  readonly Env: string[];
  readonly Entrypoint: string[];
  readonly Cmd: string[];
  readonly WorkingDir: string;
  readonly Healthcheck: { Test: string[] };
}

const directory = mkdtempSync(join(tmpdir(), 'rumeur-image-'));
const processes: ChildProcess[] = [];
let network: PodNetwork | undefined;
let image: ImageConfig;
let root: string;

async function run(file: string, ...args: string[]): Promise<string> {
  const env = { ...process.env, BUILDAH_ISOLATION: 'chroot', TMPDIR: directory };
  return (await promisify(execFile)(file, args, { cwd: ROOT, env, maxBuffer: 2 ** 24 })).stdout.trim();
}

const STORAGE = [`--root=${directory}/images`, `--runroot=${directory}/run`, '--storage-driver=vfs'];
const buildah = (...args: string[]): Promise<string> => run(requireProgram('buildah'), ...STORAGE, ...args);

/** Commits a base image with the Node.js, npm, registry and CA certificates of this machine. */
async function commitStandIn(): Promise<void> {
  const container = await buildah('from', 'scratch');
  const base = await buildah('mount', container);
  createBaseRoot(base);
  const npm = join(realpathSync(findProgram('npm') ?? 'npm'), '../..');
  cpSync(npm, join(base, 'usr/local/lib/npm'), { recursive: true, dereference: true });
  symlinkSync('../lib/npm/bin/npm-cli.js', join(base, 'usr/local/bin/npm'));
  const env = [
    `PATH=${CONTAINER_PATH}`,
    `npm_config_registry=${await run('npm', 'config', 'get', 'registry')}`,
  ];
  const certificates = process.env['NODE_EXTRA_CA_CERTS'];
  if (certificates) {
    cpSync(realpathSync(certificates), join(base, 'etc/extra-ca.pem'));
    env.push('NODE_EXTRA_CA_CERTS=/etc/extra-ca.pem');
  }
  await buildah('config', ...env.map((entry) => `--env=${entry}`), container);
  await buildah('commit', '--rm', container, 'stand-in');
}

beforeAll(async () => {
  await commitStandIn();
  const options = '--pull-never --format=docker --build-arg=BASE_IMAGE=localhost/stand-in --tag=rumeur';
  await buildah('build', ...options.split(' '), '--file=deploy/Dockerfile', '.');
  const inspected = await buildah('inspect', '--type=image', 'rumeur');
  image = (JSON.parse(inspected) as { Docker: { config: ImageConfig } }).Docker.config;
  root = await buildah('mount', await buildah('from', '--pull-never', 'rumeur'));
  network = new PodNetwork(directory);
  writeFileSync(join(root, 'etc/resolv.conf'), network.resolvConf);
}, 900_000);

afterAll(async () => {
  const killed = processes.filter((child) => child.kill('SIGKILL'));
  await Promise.all(killed.map((child) => once(child, 'exit')));
  network?.close();
  rmSync(directory, { recursive: true, force: true });
}, 120_000);

/** Does what `docker run --read-only` does. Like a named volume, /data gets its owner from the image. */
function startContainer(hostname: string, variables: readonly string[]) {
  const place = (network as PodNetwork).addPod();
  const [uid = NaN, gid = NaN] = image.User.split(':').map(Number);
  const script = join(directory, `exec-${hostname}`);
  const source = join(directory, hostname);
  const owner = statSync(join(root, 'data'));
  mkdirSync(source);
  chownSync(source, owner.uid, owner.gid);
  const env = [...image.Env, ...variables];
  const mounts = [{ source, target: '/data' }];
  writeEnterScript(script, { ...place, root, hostname, uid, gid, workingDir: image.WorkingDir, env, mounts });
  const child = spawn(script, [...image.Entrypoint, ...image.Cmd], { stdio: 'ignore' });
  processes.push(child);
  const exec = (...command: string[]): Promise<string> => run(script, ...command);
  // The first word only names the kind of check, such as CMD.
  const healthCommand = image.Healthcheck.Test.slice(1);
  const isHealthy = async (): Promise<boolean> => (await exec(...healthCommand)) === '';
  const whenHealthy = () =>
    eventually(`${hostname} is healthy`, isHealthy, { withinMs: 60_000, everyMs: 500 });
  return { hostname, address: place.address, child, exec, whenHealthy };
}

test('the image contains only the program and its production dependencies', () => {
  const list = (path: string): string[] => readdirSync(join(root, path)).sort();
  expect(list('rumeur')).toEqual(['LICENSE', 'cli.js', 'dist', 'node_modules', 'package.json']);
  expect(list('rumeur/dist')).toEqual(['console', 'lib']);
  expect(list('rumeur/node_modules')).not.toContain('jest');
  expect(list('rumeur/node_modules/@aws-sdk')).toContain('client-s3');
  expect(list('data')).toEqual([]);
});

test('a container runs a secure peer as a numeric user, with a read-only root', async () => {
  expect(image.User).toBe('1000:1000');
  const { address, child, exec, whenHealthy } = startContainer('alone', []);
  await whenHealthy();
  await expect(exec('mkdir', '/tmp/probe')).rejects.toThrow('Read-only file system');
  expect(await exec('rumeur', 'set', 'city', 'Lyon')).toBe('OK');
  expect(await exec('rumeur', 'get', 'city')).toBe('Lyon');
  expect(await exec('rumeur', 'buckets')).toMatch(/default +lww/);
  expect((await fetch(`http://${address}:3001/key/city`)).status).toBe(403);
  const fetchConsole = `fetch('http://127.0.0.1:3001/console/main.js').then((r) => console.log(r.status))`;
  expect(await exec('node', '-e', fetchConsole)).toBe('200');
  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
}, 120_000);

/** Turns each YAML line of the form `NAME: 'value'` into `NAME=value`. */
function parseVariables(yaml: string): string[] {
  const lines = [...yaml.matchAll(/^ +([A-Z_]+): '?(.*?)'?$/gm)];
  return lines.map(([, name, value]) => `${name}=${value}`);
}

test('the three containers of the Compose file elect a leader', async () => {
  const compose = readFileSync(join(ROOT, 'deploy/compose.yaml'), 'utf8');
  const [common = [], ...services] = compose.split('<<: *common').map(parseVariables);
  const nodes = services.map((variables, i) => startContainer(`node${i + 1}`, [...common, ...variables]));
  network?.publish(nodes.map(({ address, hostname }) => `${address} ${hostname}`));
  for (const node of nodes) await node.whenHealthy();
  await eventually('one of them leads', async () => {
    const replies = nodes.map(async ({ address }, i) =>
      (await fetch(`http://${address}:${4001 + i}/status`)).text(),
    );
    return (await Promise.all(replies)).some((text) => text.includes('"role":"leader"'));
  });
}, 180_000);
