import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import type { ConfigInput } from '../../../src/index.ts';
import { getKeyFilePaths } from '../../../src/security/key-files.ts';
import { parseInvitation } from '../../../src/protocol/invitation.ts';
import { extractRecords } from '../../tools/export-file.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { eventually } from '../../tools/eventually.ts';
import { CLI, cli, type CliResult, Cluster, NODE, type TestPeer } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { Terminal } from '../../tools/terminal.ts';
import { requireProgram } from '../../tools/programs.ts';

const cluster = new Cluster();
const authority = new CertificateAuthority(cluster.folder, 'ca');
const secrets: string[] = [];
const errors: string[] = [];
const terminals: Terminal[] = [];
const servers: Server[] = [];
let first: TestPeer;
let port = 0;
let fingerprint = '';

const at = (name: string): string => join(cluster.folder, name);

function file(name: string, text: string): string {
  writeFileSync(at(name), text);
  return at(name);
}

async function expectSuccess(run: Promise<CliResult>): Promise<string> {
  const { code, stdout, stderr } = await run;
  if (code !== 0) throw new Error(stderr);
  return stdout.trim();
}

async function expectFailure(run: Promise<CliResult>): Promise<string> {
  const { code, stderr } = await run;
  expect(code).toBeGreaterThan(0);
  errors.push(stderr);
  return stderr;
}

function begin(...args: string[]): Terminal {
  const terminal = new Terminal([NODE, CLI, ...args], cluster.folder);
  terminals.push(terminal);
  return terminal;
}

async function listening(server: Server, on = 0): Promise<number> {
  servers.push(server);
  await once(server.listen(on, '127.0.0.1'), 'listening');
  return (server.address() as AddressInfo).port;
}

async function configure(name: string, config: Partial<ConfigInput> = {}): Promise<TestPeer> {
  const [free = 0] = await findFreePorts(1);
  return cluster.configure(name, { port: free, security: { mode: 'required' }, cluster: 'shop', ...config });
}

async function invite(): Promise<string> {
  const line = await expectSuccess(first.cli('invite'));
  // Record the secret so that a later test can search the output for it. Drop the secret's last character,
  // because an invitation encodes that character differently: it shares bits with the next field.
  secrets.push(parseInvitation(line).secret.slice(0, -1));
  return line;
}

/**
 * Creates a token.
 * @returns the CLI options for using it from another machine
 */
async function token(name: string, ...grants: string[]): Promise<string[]> {
  const options = [...grants.flatMap((grant) => ['--grant', grant]), '--expires', '30d', '--out', at(name)];
  expect(await expectSuccess(first.cli('token', 'create', name, ...options))).toBe('OK');
  secrets.push(readFileSync(at(name), 'utf8').trim());
  return ['--url', first.url, '--token-file', at(name), '--fingerprint', fingerprint];
}

beforeAll(async () => {
  [port = 0] = await findFreePorts(1);
  const buckets = { carts: {}, locks: { policy: 'leader', voters: [port] } } as const;
  first = await configure('first', { port, buckets, log: { level: 'debug', format: 'json' } });
  fingerprint = await expectSuccess(first.cli('fingerprint'));
  await first.start();
  secrets.push(readFileSync(getKeyFilePaths(first.dataDir).adminToken, 'utf8').trim());
  await expectSuccess(first.cli('set', 'city', 'Lyon'));
}, 30_000);

afterAll(async () => {
  await Promise.all(terminals.map((terminal) => terminal.kill()));
  for (const server of servers) server.close();
  await cluster.stop();
});

describe("on the peer's machine", () => {
  test('commands need only the config or the environment, and ignore RUMEUR_FINGERPRINT', async () => {
    expect(await expectSuccess(first.cli('status'))).toContain(`fingerprint ${fingerprint}`);
    expect(first.log).toContain(`clients connect to https://127.0.0.1:${port}`);
    expect(first.log).toContain('to log in to the console, run: ');
    const env = {
      RUMEUR_SECURITY_MODE: 'required',
      RUMEUR_DATA_DIR: first.dataDir,
      RUMEUR_FINGERPRINT: 'x'.repeat(43),
    };
    expect(await expectSuccess(cli(['get', 'city'], { env: { ...env, PORT: String(port) } }))).toBe('Lyon');
    const bareConfig = file('bare.json', `{"port":${port}}`);
    expect(await expectSuccess(cli([bareConfig, 'get', 'city'], { env }))).toBe('Lyon');
  });

  test('warns about a loopback-only invitation and a grant for an unknown bucket', async () => {
    expect((await first.cli('invite')).stderr).toContain('only from this machine');
    const grants = ['cart', 'carts', '@topics'].flatMap((scope) => ['--grant', `read ${scope}:*`]);
    const { stderr } = await first.cli('token', 'create', 'typo', ...grants);
    expect(stderr.match(/no bucket [^;]*/g)).toEqual(['no bucket cart']);
  });
});

describe('from another machine', () => {
  test('a token can do exactly what it was granted, and no command needs extra grants', async () => {
    const web = await token('web', 'read,write carts:k*', 'write default:in/*');
    expect(statSync(at('web')).mode & 0o777).toBe(0o600);
    expect(readFileSync(at('web'), 'utf8')).not.toContain('\n');
    expect(await expectSuccess(cli([...web, 'whoami']))).toMatch(
      /^web, until 2.*\n {2}read,write carts:k\*\n {2}write/,
    );
    expect(await expectSuccess(first.cli('token', 'list'))).toMatch(
      /^web .*carts:k\*; write default:in\/\*$/m,
    );
    const record = { input: '{"key":"in/1","value":1}' };
    // To keep an existing value, the import must read it.
    expect(await expectFailure(cli([...web, 'import', '-'], record))).toContain('--mode replace');
    await expectSuccess(cli([...web, 'import', '-', '--mode', 'replace'], record));
    const twoGrants = await token('two', 'read,write default:a/*', 'read,write default:b/*');
    const records = { input: '{"key":"a/1","value":1}\n{"key":"b/1","value":1}' };
    await expectSuccess(cli([...twoGrants, 'import', '-'], records));
    await expectSuccess(cli([...web, 'set', 'k', '1', '--bucket', 'carts']));
    const exported = await expectSuccess(cli([...web, 'export', '-', '--prefix', 'k', '--bucket', 'carts']));
    expect(extractRecords(exported)).toBe('{"bucket":"carts","key":"k","value":1}\n');
    // A full export must fail with this access token. The token grants no access to the other buckets, so the
    // export would look complete even though data is missing.
    const narrow = await token('narrow', 'read default:*');
    expect(await expectFailure(cli([...narrow, 'export', '-']))).toContain('cannot export all buckets');
    const input = await expectSuccess(cli([...narrow, 'export', '-', '--bucket', 'default']));
    expect(await expectFailure(cli([...narrow, 'import', '-'], { input }))).toMatch(/^rumeur: .*FORBIDDEN/);
    // The token file may start with a byte order mark, which some editors on Windows add.
    writeFileSync(at('narrow'), `\uFEFF${readFileSync(at('narrow'), 'utf8')}\r\n`);
    expect(await expectSuccess(cli([...narrow, 'whoami']))).toMatch(/^narrow/);
    expect(await expectFailure(cli([...web, 'get', 'city']))).toContain('(FORBIDDEN)');
    expect(
      await expectFailure(first.cli('token', 'create', 'x', '--grant', 'read *:*', '--out', at('web'))),
    ).toContain('EEXIST');
  });

  test('verifies the peer by fingerprint or certificate, and otherwise explains the error', async () => {
    await token('reader', 'read default:*');
    const get = (env: NodeJS.ProcessEnv, ...more: string[]): Promise<CliResult> =>
      cli(['get', 'city', ...more], {
        env: { RUMEUR_URL: `127.0.0.1:${port}`, RUMEUR_TOKEN_FILE: at('reader'), ...env },
      });
    expect(await expectSuccess(get({ RUMEUR_FINGERPRINT: fingerprint }))).toBe('Lyon');
    const pem = file('first.pem', await expectSuccess(first.cli('fingerprint', '--pem')));
    expect(await expectSuccess(get({ RUMEUR_CA_FILE: pem }))).toBe('Lyon');
    expect(await expectFailure(get({}))).toMatch(/untrusted certificate.*pass --fingerprint/);
    expect(await expectFailure(get({ RUMEUR_CA_FILE: file('empty', '') }))).toContain(
      'does not contain a certificate',
    );
    expect(await expectFailure(get({ RUMEUR_TOKEN_FILE: '' }))).toContain(
      '(UNAUTHENTICATED); pass a valid token with --token-file',
    );
    expect(await expectFailure(get({ RUMEUR_TOKEN_FILE: secrets.at(-1) }))).toContain('not its content');
    expect(await expectFailure(get({}, `--token=${secrets.at(-1)}`))).toContain("unknown option '--token'");
    expect(await expectFailure(cli([first.config, '--token', secrets.at(-1) ?? '', 'keys']))).toContain(
      'pass --token-file',
    );
    const pin = await expectSuccess(first.cli('fingerprint', '--curl'));
    const args = ['-sk', '--pinnedpubkey', pin, `https://127.0.0.1:${port}/livez`];
    expect(String(execFileSync(requireProgram('curl'), args))).toContain('ok');
  });

  test('long-running commands end when their token is revoked', async () => {
    const remote = await token('brief', 'read,write *:*');
    const watch = begin(...remote, 'watch');
    const subscribe = begin(...remote, 'subscribe', '*');
    const lock = begin(...remote, 'lock', 'a', '--ttl', '10m', '--', 'sh', '-c', 'echo held; exec cat');
    await Promise.all([
      watch.waitForOutput('watching'),
      subscribe.waitForOutput('listening'),
      lock.waitForOutput('held'),
    ]);
    expect(await expectSuccess(first.cli('token', 'revoke', 'brief'))).toBe('1 revoked');
    for (const { ended } of [watch, subscribe, lock]) {
      expect(await expectFailure(ended)).toMatch(/^rumeur: .*revoked/m);
    }
  }, 30_000);
});

describe('join', () => {
  test('works before the first start, with a line-wrapped invitation, and after failed attempts', async () => {
    const line = await invite();
    const second = await configure('second', { buckets: { carts: { policy: 'set' } } });
    const off = await configure('off', { security: {} });
    expect(await expectFailure(off.cli('join', line))).toContain('set "host": "0.0.0.0"');
    for (const args of [[line], [line, 'join'], ['join', '--url', line], [second.config, 'addPeer', line]]) {
      expect(await expectFailure(cli(args))).toContain(
        'an invitation can only be passed to the "join" command',
      );
    }
    for (const cut of [line.slice(0, -9), line.slice(3), line.slice(-68)]) {
      expect(await expectFailure(second.cli('join', '--', cut))).toContain('the invitation is truncated');
    }
    const input = line.replace(/.{40}/g, '$&\r\n');
    const { stdout, stderr } = await cli([second.config, 'join', '-'], { input });
    expect(stdout).toBe('member of "shop" with first\n');
    expect(stderr).toMatch(/carts is set here and lww at first.*\n.*locks is missing here.*\nstart it with/);
    const peerList = await expectSuccess(first.cli('getPeers'));
    const secondFingerprint = await expectSuccess(second.cli('fingerprint'));
    expect(peerList).toContain(secondFingerprint);
  });

  test('works on a running peer, whose status reports security problems', async () => {
    const { cert, key } = authority.issue(40);
    const tls = { certFile: file('old.crt', cert), keyFile: file('old.key', key) };
    const secretFile = file('secret', 's'.repeat(32));
    const third = await configure('third', {
      tls,
      security: { mode: 'permissive' },
      cluster: { name: 'shop', secretFile },
    });
    const [plain] = await Promise.all([cluster.start('plain', { port: 0, cluster: 'shop' }), third.start()]);
    expect(await expectSuccess(third.cli('join', plain.url))).toBe('OK');
    await eventually('the peers are linked', async () =>
      /plain .*not encrypted/.test(await expectSuccess(third.cli('getPeers'))),
    );
    expect(await expectSuccess(third.cli('status'))).toMatch(
      /^insecure: .*\nlinks not encrypted: plain\nthe certificate expired 10 d/m,
    );
    expect(await expectSuccess(cli(['--url', plain.url, 'status']))).not.toMatch(
      /fingerprint|insecure|encrypted/,
    );
    const line = await invite();
    expect(await expectFailure(cli(['--url', plain.url, 'join', line]))).toContain('does not support TLS');
    expect(third.log).toContain('neither is required');
    await plain.kill();
    expect(await expectSuccess(third.cli('join', line))).toMatch(/^member of "shop" with first/);
    await eventually('the peer knows all members', async () =>
      (await expectSuccess(third.cli('getPeers'))).includes('second'),
    );
    const eviction = await third.cli('removePeer', 'second', '--evict', '--json');
    expect(eviction.stderr).toContain('cluster.secretFile');
    expect(eviction.stderr).toContain('can undo this eviction');
    expect(JSON.parse(eviction.stdout)).toHaveProperty('warning', expect.stringContaining('with new keys'));
    await third.kill();
  }, 30_000);

  test('writes a config if there is none, and later reuses that config without overwriting it', async () => {
    await expectSuccess(begin('join', await invite()).ended);
    const text = readFileSync(at('rumeur.json'), 'utf8');
    expect(JSON.parse(text)).toMatchObject({
      host: '0.0.0.0',
      cluster: 'shop',
      buckets: { locks: { policy: 'leader' } },
    });
    expect(text).not.toContain('voters');
    file('rumeur.json', `${text} `);
    await expectSuccess(begin('join', await invite()).ended);
    expect(readFileSync(at('rumeur.json'), 'utf8')).toBe(`${text} `);
  }, 30_000);

  test('listens on IPv6 if the invitation has an IPv6 address', async () => {
    const inviter = await configure('ipv6', { host: '::1' });
    await inviter.start();
    const invitation = await expectSuccess(inviter.cli('invite'));
    const cwd = mkdtempSync(at('ipv6-'));
    await expectSuccess(cli(['join', invitation], { cwd }));
    expect(JSON.parse(readFileSync(join(cwd, 'rumeur.json'), 'utf8'))).toMatchObject({ host: '::' });
    await inviter.kill();
  });

  test('hides the invitation from the process list', async () => {
    const silent = createServer((socket) => socket.resume());
    const invitation = await invite();
    const silentPort = await listening(silent);
    const line = invitation.replace(`:${port}`, `:${silentPort}`);
    const { child } = begin('join', line);
    await once(silent, 'connection');
    const commandLine = execFileSync(requireProgram('ps'), ['-ww', '-o', 'args=', '-p', String(child.pid)]);
    expect(String(commandLine).trim()).toBe('rumeur');
  });
});

describe('after the other tests', () => {
  test('no secret is in a log, a status, a list, an export or an error', async () => {
    const texts = [...errors, ...cluster.peers.map(({ log }) => log)];
    for (const args of [['status'], ['getPeers'], ['token', 'list'], ['export', '-'], ['whoami']]) {
      texts.push(await expectSuccess(first.cli(...args, '--json')));
    }
    expect(secrets.filter((secret) => texts.join().includes(secret))).toEqual([]);
  });

  test("an impostor on the peer's port receives no data from commands or from a reconnecting watch", async () => {
    const remote = await token('late', 'read *:*');
    const watch = begin(first.config, 'watch');
    await watch.waitForOutput('watching');
    await first.kill('SIGTERM');
    let received = '';
    const squatter = createTlsServer(authority.issue(), (socket) =>
      socket
        .on('error', () => socket.destroy())
        .on('data', (bytes) => {
          received += String(bytes);
          socket.end(received);
        }),
    );
    await listening(squatter, port);
    expect(await expectFailure(first.cli('get', 'city'))).toContain('does not have the private key of first');
    expect(await expectFailure(cli([...remote, 'get', 'city']))).toContain('does not match the fingerprint');
    const byName = ['--url', `localhost:${port}`, '--token-file', at('late'), '--ca-file', at('ca.crt')];
    expect(await expectFailure(cli([...byName, 'get', 'city']))).toContain('ALTNAME_INVALID');
    expect(await expectFailure(watch.ended)).toContain('does not have the private key of first');
    expect(received).toBe('');
  }, 30_000);

  test('the store of a secure peer can be compacted and verified', async () => {
    await first.kill('SIGTERM');
    await expectSuccess(first.cli('compact'));
    const report = await expectSuccess(first.cli('verify', '--store'));
    expect(report).toContain('the store is intact');
    expect(report).not.toContain('trust');
    expect(await expectSuccess(first.cli('fingerprint'))).toBe(fingerprint);
  });
});
