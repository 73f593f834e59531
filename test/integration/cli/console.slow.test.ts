import { afterEach, expect, test } from '@jest/globals';
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Terminal } from '../../tools/terminal.ts';
import { CLI, cli, NODE } from '../../tools/test-peer.ts';

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const SECURE = { security: { mode: 'required' }, log: { level: 'debug' }, audit: { level: 'reads' } };
/** Runs the CLI as an installed program, whose name is `rumeur`. */
const INSTALLED = `await import(${JSON.stringify(pathToFileURL(CLI).href)});`;

async function writeConfig(file: string, config: object = SECURE): Promise<number> {
  const [port = 0] = await findFreePorts(1);
  mkdirSync(dirname(join(fixture.folder, file)), { recursive: true });
  writeFileSync(join(fixture.folder, file), JSON.stringify({ port, ...config }));
  return port;
}

async function start(...args: string[]): Promise<Terminal> {
  const terminal = new Terminal([NODE, ...args], fixture.folder);
  fixture.track({ close: () => terminal.kill() });
  await terminal.waitForOutput('ready ');
  return terminal;
}

function findLoggedCommand({ text }: Terminal): string {
  const line = text.split('\n').find((candidate) => candidate.includes('"console-login"'));
  const { msg } = JSON.parse(line ?? '') as { msg: string };
  return msg.replace('to log in to the console, run: ', '');
}

/** Runs a printed command, and opens its link. Returns the secret. */
async function follow(command: string): Promise<string> {
  const words = command.replace(/^(npx )?rumeur /, '').match(/"[^"]*"|\S+/g) ?? [];
  const args = words.map((word) => word.replaceAll('"', ''));
  const { stdout, stderr } = await cli(args, { cwd: fixture.folder });
  expect(stderr).toContain('logs you in once');
  expect(stdout).toMatch(/^http:\/\/127\.0\.0\.1:\d+\/#login=\S+\n$/);
  const [url, secret = ''] = stdout.trim().split('#login=');
  expect((await fetch(`${url}login`, { method: 'POST', body: secret })).status).toBe(200);
  expect((await fetch(`${url}login`, { method: 'POST', body: secret })).status).toBe(401);
  return secret;
}

async function fetchPageCommand(port: number): Promise<string | undefined> {
  const response = await fetch(`http://127.0.0.1:${port}/`, { headers: { accept: 'text/html' } });
  return /name="login-command" content="(.*)"/.exec(await response.text())?.[1];
}

test.each([
  ['configs/host1.json', ['host1'], 'rumeur host1 console', true],
  ['configs/host1.json', ['configs/host1.json'], 'rumeur host1.json console', true],
  ['rumeur.json', [], 'rumeur console', true],
  ['my secrets/host1.json', ['my secrets/host1.json'], 'rumeur "my secrets/host1.json" console', false],
])('the peer of %s, started with %j, names a command that works', async (file, args, command, isPublic) => {
  const port = await writeConfig(file);
  const peer = await start(fixture.write('rumeur.mjs', INSTALLED), ...args, 'start');
  expect(findLoggedCommand(peer)).toBe(command);
  expect(await fetchPageCommand(port)).toBe(isPublic ? command : '');
  await follow(command);
});

test('a peer whose config has no fixed port names a command that works', async () => {
  await writeConfig('any.json', { ...SECURE, port: 0 });
  const peer = await start(fixture.write('rumeur.mjs', INSTALLED), 'any', 'start');
  expect(await follow(findLoggedCommand(peer))).toHaveLength(43);
});

test('an embedded peer logs a command that works, and no log contains the secret', async () => {
  const [port = 0] = await findFreePorts(1);
  const library = pathToFileURL(join(dirname(CLI), 'dist/lib/index.js')).href;
  const program = `import { Peer } from ${JSON.stringify(library)};
    await Peer.open(${JSON.stringify({ ...SECURE, port, dataDir: 'my data' })});
    console.log('ready now');`;
  const peer = await start(fixture.write('app.mjs', program));
  expect(await fetchPageCommand(port)).toBe('');
  const secret = await follow(findLoggedCommand(peer));
  const folder = join(fixture.folder, 'my data', 'audit');
  const audit = await eventually('the audit log has the link and the refused login', () => {
    const text = readdirSync(folder)
      .map((file) => readFileSync(join(folder, file), 'utf8'))
      .join('');
    return text.includes('createLoginLink') && text.includes('UNAUTHENTICATED') && text;
  });
  expect(audit).not.toContain(secret);
  expect(peer.text).not.toContain(secret);
});

test('for a peer without security, the command prints the address', async () => {
  const port = await writeConfig('open.json', {});
  await start(CLI, 'open', 'start');
  const result = await cli(['open', 'console'], { cwd: fixture.folder });
  expect(result).toEqual({ code: 0, stdout: `http://127.0.0.1:${port}/\n`, stderr: '' });
});
