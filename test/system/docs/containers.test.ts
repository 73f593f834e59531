/** Runs the image's health check and the commands of deploy/README.md, with processes in place of containers. */
import { afterEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { parseCodeBlocks, ROOT } from '../../tools/markdown.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Terminal } from '../../tools/terminal.ts';

const fixture = new PeerFixture(SECURE);
afterEach(() => fixture.close());

async function run([program = '', ...args]: string[], variables = {}): Promise<string> {
  const env = { PATH: process.env['PATH'], ...variables };
  const { stdout } = await promisify(execFile)(program, args, { cwd: fixture.folder, env });
  return stdout;
}

describe('the health check', () => {
  const dockerfile = readFileSync(join(ROOT, 'deploy/Dockerfile'), 'utf8');
  const command = JSON.parse(/^ +CMD (.*)$/m.exec(dockerfile)?.[1] ?? '') as string[];
  const check = (variables: object) => run(command, { RUMEUR_HOST: '0.0.0.0', ...variables });
  const CLOSED_PORT = 1;

  test('prefers RUMEUR_PORT to rumeur.json, and rumeur.json to PORT', async () => {
    const peer = await fixture.open('one');
    await peer.whenReady();
    await check({ PORT: peer.port });
    fixture.write('rumeur.json', JSON.stringify({ port: peer.port }));
    await check({ PORT: CLOSED_PORT });
    await expect(check({ RUMEUR_PORT: CLOSED_PORT })).rejects.toMatchObject({ code: 1 });
  });

  test('fails while the peer is not ready', async () => {
    const peer = await fixture.open('one', { peers: [CLOSED_PORT] });
    await expect(check({ PORT: peer.port })).rejects.toMatchObject({ code: 1, stdout: '' });
  });
});

/** Runs `docker exec <name> rumeur` and its Compose form with the config of that name. Ignores other commands. */
const DOCKER = `docker() {
  case "$1 $2" in
    'exec '*) node "$CLI" "$2" "\${@:4}" ;;
    'compose exec') node "$CLI" "$4" "\${@:6}" ;;
  esac
}`;
const CLI = join(ROOT, 'cli.js');
const PAGE = 'deploy/README.md';
const BLOCKS = parseCodeBlocks({ path: PAGE, text: readFileSync(join(ROOT, PAGE), 'utf8') }).map(
  ({ text }) => text,
);

const findBlock = (part: string): string => BLOCKS.find((text) => text.includes(part)) ?? 'false';

const paste = (commands: string): Promise<string> =>
  run(['bash', '-e', '-o', 'pipefail', '-c', `${DOCKER}\n${commands}`], { CLI });

/** Starts a peer late, so that a command that does not wait for it fails. */
function startDetached(name: string, config: object): void {
  fixture.write(`${name}.json`, JSON.stringify({ ...SECURE, ...config }));
  const peer = new Terminal(['sh', '-c', 'sleep 1; exec node "$0" "$1" start', CLI, name], fixture.folder);
  fixture.track({ close: () => peer.kill() });
}

test('the commands for one peer write a value, and read it at the published port', async () => {
  const [port] = await findFreePorts(1);
  startDetached('peer1', { port });
  const commands = `${findBlock('docker run')}\n${findBlock('--cacert')}`;
  expect(await paste(commands.replaceAll('3001', String(port)))).toContain('OK\nLyon');
}, 120_000);

test('the invitations for Compose leave three ready peers', async () => {
  const ports = await findFreePorts(3);
  const buckets = { default: { policy: 'leader', forward: false, consistency: 'stale' } };
  for (const [i, port] of ports.entries()) {
    startDetached(`node${i + 1}`, { port, peers: ports.toSpliced(i, 1), buckets });
  }
  await paste(findBlock('rumeur invite').replaceAll('4001 4002 4003', ports.join(' ')));
  for (const port of ports) expect((await fetch(`http://127.0.0.1:${port}/readyz`)).status).toBe(200);
}, 180_000);
