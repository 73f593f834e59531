import { afterAll, beforeAll, describe, expect, jest, test } from '@jest/globals';
import { chmodSync, copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { eventually } from '../../tools/eventually.ts';
import { parseCodeBlocks, readPage } from '../../tools/markdown.ts';
import { Clipboard, matchesDocumentedOutput, type DocStep, parseSteps } from '../../tools/doc-steps.ts';
import { NamespaceNetwork } from '../../tools/namespace-network.ts';
import { Machine } from './machine.ts';

const GUIDE_SECTIONS = readPage('docs/guides/cluster.md').text.split('\n## ');
const SECTION = GUIDE_SECTIONS.find((section) => section.startsWith('Start and join\n')) ?? '';
const SHELL_BLOCKS = SECTION.match(/^```sh$.*?^```$/gms) ?? [];
const [FIRST_HOST_STEPS = [], JOIN_STEPS = [], CLIENT_STEPS = []] = SHELL_BLOCKS.map(parseSteps);
const PROXY_BLOCKS = parseCodeBlocks(readPage('docs/guides/deploy.md'));
const FORWARDING = PROXY_BLOCKS.findLast(({ language }) => language === 'nginx')?.text;

/** An nginx config with a plain web site, naive proxies, and the proxy that the docs recommend. */
const NGINX = `daemon off; pid nginx.pid; error_log stderr notice; events {}
http {
  access_log off;
  ${['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((kind) => `${kind}_temp_path temp;`).join(' ')}
  server { listen 8000; return 200 hello; }
  server { listen 8001; location / { proxy_pass http://127.0.0.1:3031; } }
  server { listen 8002; ${FORWARDING?.replace('3001', '3031')} }
  server {
    listen 8443 ssl; ssl_certificate .rumeur/host1/keys/certificate.pem; ssl_certificate_key .rumeur/host1/keys/key.pem;
    location / { proxy_pass http://127.0.0.1:3031; }
  }
}`;

const clipboard = new Clipboard();
/**
 * All commands and their output. The transcript is printed at the end, so that a person can judge whether the
 * messages are helpful.
 */
const transcript: string[] = [];
let folder: string;
let network: NamespaceNetwork;
let host1: Machine;
let host2: Machine;
let host3: Machine;
let host4: Machine;

async function follow(machine: Machine, steps: readonly DocStep[]): Promise<void> {
  for (const { text, prints = '…' } of steps) {
    const terminal = machine.type(clipboard.pasteInto(text).replace('localhost', host1.address));
    if (text.endsWith(' start')) {
      await terminal.waitForOutput('ready ');
    } else {
      const { code, stdout } = await terminal.ended;
      if (code !== 0 || !matchesDocumentedOutput(stdout, prints)) {
        throw new Error(`${text}: ${terminal.text}`);
      }
      clipboard.copy(text, stdout);
    }
    transcript.push(`${machine.name}$ ${text}\n${terminal.text}`);
  }
}

async function runCommand(machine: Machine, command: string, user?: number): Promise<string> {
  const { stdout, stderr } = await machine.type(command, user).ended;
  transcript.push(`${machine.name}$ ${command}\n${stdout}${stderr}`);
  return stdout + stderr;
}

const waitForOutput = (machine: Machine, command: string, shown: RegExp): Promise<boolean> =>
  eventually(
    `${command} shows ${shown}`,
    async () => {
      const result = await machine.type(command).ended;
      return shown.test(result.stdout);
    },
    { withinMs: 60_000 },
  );

const invite = async (options = ''): Promise<string> => {
  const result = await host1.type(`node cli.js host1 invite ${options}`).ended;
  return result.stdout.trim();
};

jest.setTimeout(180_000);

// Only root can run processes as several users.
const describeAsRoot = process.getuid?.() === 0 ? describe : describe.skip;
describeAsRoot('a new user (root only)', () => {
  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'rumeur-newcomer-'));
    chmodSync(folder, 0o755);
    network = await NamespaceNetwork.open(4);
    const at = (index: number): Machine => new Machine(network, index, folder);
    host1 = at(0);
    host2 = at(1);
    host3 = at(2);
    host4 = at(3);
  });

  afterAll(async () => {
    await Promise.all([host1, host2, host3, host4].map((machine) => machine.powerOff()));
    await network.close();
    rmSync(folder, { recursive: true });
    process.stderr.write(transcript.join(''));
  });

  test('gets a secure cluster of three peers within two minutes by following the cluster guide', async () => {
    const begun = performance.now();
    await follow(host1, FIRST_HOST_STEPS);
    await follow(host2, JOIN_STEPS);
    // An invitation works only once, so repeat the last step to get another.
    await follow(host1, FIRST_HOST_STEPS.slice(-1));
    await follow(host3, JOIN_STEPS);
    for (const machine of [host2, host3]) {
      await waitForOutput(machine, 'node cli.js status', /^in sync, 2 of 2 other peers connected/m);
    }
    const seconds = (performance.now() - begun) / 1000;
    transcript.push(`-- a full mesh after ${seconds.toFixed(1)} s\n`);
    expect(seconds).toBeLessThan(120);
    expect(await runCommand(host2, 'node cli.js getPeers')).toMatch(/host3 +connected .* [\w-]{43}$/m);
  });

  test('can use a token, and gets helpful errors on other machines and as other users', async () => {
    await follow(host1, CLIENT_STEPS.slice(0, 2));
    copyFileSync(join(host1.home, 'web.token'), join(host4.home, 'web.token'));
    chmodSync(join(host4.home, 'web.token'), 0o644);
    await follow(host4, CLIENT_STEPS.slice(2, 3));
    expect(await runCommand(host4, `node cli.js --url ${host1.address}:3031 get city`)).toMatch(
      /only over TLS.*--token-file/,
    );
    expect(await runCommand(host1, 'node cli.js host1 get city', host4.user)).toContain(
      'only the user who runs host1',
    );
    expect(await runCommand(host2, 'node cli.js get city', host4.user)).toContain('belongs to another user');
    expect(await runCommand(host1, `RUMEUR_HOST=${host2.address} node cli.js host1 get city`)).toContain(
      'on another machine',
    );
  });

  test('gets a remedy for each mistake, and can then join with the same invitation', async () => {
    writeFileSync(join(host1.home, 'nginx.conf'), NGINX);
    await host1.type('nginx -e stderr -p . -c nginx.conf').waitForOutput('start worker process');
    await host1
      .type('PORT=3001 RUMEUR_HOST=0.0.0.0 RUMEUR_SECURITY_MODE=off node cli.js start')
      .waitForOutput('ready ');
    const line = await invite();
    const expired = await invite('--expires 1ms');
    const joinAt = (port: number): string => `node cli.js join '${line.replace(':3031', `:${port}`)}'`;
    const mistakes = [
      [`faketime -f +2h ${joinAt(3031)}`, /local clock is 7\d{3} s ahead.*still valid/],
      [`node cli.js join '${line.slice(0, 80)}'`, /is truncated.*copy the whole invitation/],
      [`node cli.js join '${expired}'`, /has expired.*ask for a new invitation/],
      [joinAt(3032), /host or port in the invitation is wrong, you can edit it/],
      [joinAt(8000), /not a peer of a secure cluster.*check the port/],
      [joinAt(3001), /not a peer of a secure cluster.*check the port/],
      [joinAt(8001), /does not forward upgrades.*proxy_set_header Upgrade/],
    ] as const;
    for (const [command, expected] of mistakes) expect(await runCommand(host4, command)).toMatch(expected);
    expect(existsSync(join(host4.home, 'rumeur.json'))).toBe(false);
    expect(await runCommand(host4, joinAt(8002))).toMatch(/^member of "rumeur" with host1, host\d, host\d\n/);
    await host4.type('node cli.js start').waitForOutput('ready ');
    await waitForOutput(host4, 'node cli.js get city', /^London/);
  });

  test('falls back to polling when a proxy does not forward WebSockets', async () => {
    // This proxy terminates TLS with the peer's key. A cluster fingerprint needs TLS from end to end.
    const { stdout } = await host1.type('node cli.js host1 fingerprint').ended;
    const remote = `--url ${host1.address}:8443 --fingerprint=${stdout.trim()} --token-file web.token`;
    expect(await runCommand(host4, `node cli.js ${remote} get city`)).toBe('London\n');
  });

  test('can lose the first machine, and the other peers keep working even after a restart', async () => {
    await Promise.all([host1.powerOff(), host4.powerOff()]);
    expect(await runCommand(host2, 'node cli.js set city Nantes --acks 2')).toMatch(/^OK/);
    await host3.powerOff();
    await runCommand(host2, 'node cli.js set city Brest');
    await host3.type('node cli.js start').waitForOutput('ready ');
    await waitForOutput(host3, 'node cli.js get city', /^Brest/);
  });
});
