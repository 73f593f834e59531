import { afterAll, beforeAll, describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { type AddressInfo, createServer, type Server } from 'node:net';
import { join } from 'node:path';
import { createServer as createTlsServer } from 'node:tls';
import type { ConfigInput } from '../../../src/index.js';
import { getKeyFilePaths } from '../../../src/security/key-files.js';
import { parseInvitation } from '../../../src/protocol/invitation.js';
import { extractRecords } from '../../tools/export-file.js';
import { Authority } from '../../tools/authority.js';
import { eventually } from '../../tools/eventually.js';
import { CLI, cli, type CliResult, Cluster, NODE, type PeerProcess } from '../../tools/peer-process.js';
import { findFreePorts } from '../../tools/ports.js';
import { Terminal } from '../../tools/terminal.js';
import { requireProgram } from '../../tools/programs.js';

const cluster = new Cluster();
const authority = new Authority(cluster.folder, 'ca');
const [secrets, errors, terminals, servers]: [string[], string[], Terminal[], Server[]] = [[], [], [], []];
let first: PeerProcess;
let [port, fingerprint] = [0, ''];

const at = (name: string): string => join(cluster.folder, name);

function file(name: string, text: string): string {
  writeFileSync(at(name), text);
  return at(name);
}

async function said(run: Promise<CliResult>): Promise<string> {
  const { code, stdout, stderr } = await run;
  if (code !== 0) throw new Error(stderr);
  return stdout.trim();
}

async function refusal(run: Promise<CliResult>): Promise<string> {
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

async function configure(name: string, config: Partial<ConfigInput> = {}): Promise<PeerProcess> {
  const [free = 0] = await findFreePorts(1);
  return cluster.configure(name, { port: free, security: { mode: 'required' }, cluster: 'shop', ...config });
}

async function invite(): Promise<string> {
  const line = await said(first.cli('invite'));
  // The last character has bits of what follows it in a line.
  secrets.push(parseInvitation(line).secret.slice(0, -1));
  return line;
}

/** @returns the options by which it is used from afar */
async function token(name: string, ...grants: string[]): Promise<string[]> {
  const options = [...grants.flatMap((grant) => ['--grant', grant]), '--expires', '30d', '--out', at(name)];
  expect(await said(first.cli('token', 'create', name, ...options))).toBe('OK');
  secrets.push(readFileSync(at(name), 'utf8').trim());
  return ['--url', first.url, '--token-file', at(name), '--fingerprint', fingerprint];
}

beforeAll(async () => {
  [port = 0] = await findFreePorts(1);
  const buckets = { carts: {}, locks: { policy: 'leader', voters: [port] } } as const;
  first = await configure('first', { port, buckets, log: { level: 'debug', format: 'json' } });
  fingerprint = await said(first.cli('fingerprint'));
  await first.start();
  secrets.push(readFileSync(getKeyFilePaths(first.dataDir).adminToken, 'utf8').trim());
  await said(first.cli('set', 'Ville', 'Lyon'));
}, 30_000);

afterAll(async () => {
  await Promise.all(terminals.map((terminal) => terminal.kill()));
  for (const server of servers) server.close();
  await cluster.stop();
});

describe('on its own machine', () => {
  test('the config is enough, or the environment; what that says of peers afar is not in the way', async () => {
    expect(await said(first.cli('status'))).toContain(`fingerprint ${fingerprint}`);
    expect(first.log).toContain(`the console come to https://127.0.0.1:${port}`);
    const env = {
      RUMEUR_SECURITY_MODE: 'required',
      RUMEUR_DATA_DIR: first.dataDir,
      RUMEUR_FINGERPRINT: 'x'.repeat(43),
    };
    expect(await said(cli(['get', 'Ville'], { env: { ...env, PORT: String(port) } }))).toBe('Lyon');
    expect(await said(cli([file('bare.json', `{"port":${port}}`), 'get', 'Ville'], { env }))).toBe('Lyon');
  });

  test('an invitation for this machine alone, and a grant for no bucket, are remarked on', async () => {
    expect((await first.cli('invite')).stderr).toContain('only this machine');
    const grants = ['cart', 'carts', '@topics'].flatMap((place) => ['--grant', `read ${place}:*`]);
    const { stderr } = await first.cli('token', 'create', 'typo', ...grants);
    expect(stderr.match(/no bucket [^:]*/g)).toEqual(['no bucket cart']);
  });
});

describe('from afar', () => {
  test('a token does what it was granted, and no command asks for more', async () => {
    const web = await token('web', 'read,write carts:k*', 'write default:in/*');
    expect(statSync(at('web')).mode & 0o777).toBe(0o600);
    expect(readFileSync(at('web'), 'utf8')).not.toContain('\n');
    expect(await said(cli([...web, 'whoami']))).toMatch(
      /^web, until 2.*\n {2}read,write carts:k\*\n {2}write/,
    );
    expect(await said(first.cli('token', 'list'))).toMatch(/^web .*carts:k\*; write default:in\/\*$/m);
    await said(cli([...web, 'import', '-'], { input: '{"key":"in/1","value":1}' }));
    await said(cli([...web, 'set', 'k', '1', '--bucket', 'carts']));
    expect(
      extractRecords(await said(cli([...web, 'export', '-', '--prefix', 'k', '--bucket', 'carts']))),
    ).toBe('{"bucket":"carts","key":"k","value":1}\n');
    // The peer hides the other buckets from this token, so its export would only look complete.
    const narrow = await token('narrow', 'read default:*');
    expect(await refusal(cli([...narrow, 'export', '-']))).toContain('cannot export all buckets');
    const input = await said(cli([...narrow, 'export', '-', '--bucket', 'default']));
    expect(await refusal(cli([...narrow, 'import', '-'], { input }))).toMatch(/^rumeur: .*FORBIDDEN/);
    // Editors on Windows add a byte order mark.
    writeFileSync(at('narrow'), `\uFEFF${readFileSync(at('narrow'), 'utf8')}\r\n`);
    expect(await said(cli([...narrow, 'whoami']))).toMatch(/^narrow/);
    expect(await refusal(cli([...web, 'get', 'Ville']))).toContain('(FORBIDDEN)');
    expect(
      await refusal(first.cli('token', 'create', 'x', '--grant', 'read *:*', '--out', at('web'))),
    ).toContain('EEXIST');
  });

  test('the peer is known by its fingerprint or its certificate, and else the error says so', async () => {
    await token('reader', 'read default:*');
    const get = (env: NodeJS.ProcessEnv, ...more: string[]): Promise<CliResult> =>
      cli(['get', 'Ville', ...more], {
        env: { RUMEUR_URL: first.url, RUMEUR_TOKEN_FILE: at('reader'), ...env },
      });
    expect(await said(get({ RUMEUR_FINGERPRINT: fingerprint }))).toBe('Lyon');
    const pem = file('first.pem', await said(first.cli('fingerprint', '--pem')));
    expect(await said(get({ RUMEUR_CA_FILE: pem }))).toBe('Lyon');
    expect(await refusal(get({}))).toMatch(/proves nothing here.*give --fingerprint/);
    expect(await refusal(get({ RUMEUR_CA_FILE: file('empty', '') }))).toContain('holds no certificate');
    expect(await refusal(get({ RUMEUR_TOKEN_FILE: '' }))).toContain('(UNAUTHENTICATED); give --token-file');
    expect(await refusal(get({ RUMEUR_TOKEN_FILE: secrets.at(-1) }))).toContain('not what is in it');
    expect(await refusal(get({}, `--token=${secrets.at(-1)}`))).toContain("unknown option '--token'");
    expect(await refusal(cli([first.config, '--token', secrets.at(-1) ?? '', 'keys']))).toContain(
      'give --token-file',
    );
    const pin = await said(first.cli('fingerprint', '--curl'));
    const args = ['-sk', '--pinnedpubkey', pin, `https://127.0.0.1:${port}/livez`];
    expect(String(execFileSync(requireProgram('curl'), args))).toContain('ok');
  });

  test('what goes on ends with its token', async () => {
    const afar = await token('brief', 'read,write *:*');
    const [watch, subscribe] = [begin(...afar, 'watch'), begin(...afar, 'subscribe', '*')];
    const lock = begin(...afar, 'lock', 'a', '--ttl', '10m', '--', 'sh', '-c', 'echo held; exec cat');
    await Promise.all([watch.shows('watching'), subscribe.shows('listening'), lock.shows('held')]);
    expect(await said(first.cli('token', 'revoke', 'brief'))).toBe('1 revoked');
    for (const { ended } of [watch, subscribe, lock])
      expect(await refusal(ended)).toMatch(/^rumeur: .*revoked/m);
  }, 30_000);
});

describe('join', () => {
  test('before a first start, by a folded invitation that no mistake has spent', async () => {
    const [line, second] = [
      await invite(),
      await configure('second', { buckets: { carts: { policy: 'set' } } }),
    ];
    const off = await configure('off', { security: {} });
    expect(await refusal(off.cli('join', line))).toContain('add "host": "0.0.0.0"');
    for (const args of [[line], [line, 'join'], ['join', '--url', line], [second.config, 'addPeer', line]])
      expect(await refusal(cli(args))).toContain('an invitation goes after join');
    for (const cut of [line.slice(0, -9), line.slice(3), line.slice(-68)])
      expect(await refusal(second.cli('join', '--', cut))).toContain('the invitation is cut');
    const input = line.replace(/.{40}/g, '$&\r\n');
    const { stdout, stderr } = await cli([second.config, 'join', '-'], { input });
    expect(stdout).toBe('member of "shop" with first\n');
    expect(stderr).toMatch(/carts is set here and lww at first.*\n.*locks is missing here.*\nstart it with/);
    expect(await said(first.cli('getPeers'))).toContain(await said(second.cli('fingerprint')));
  });

  test('at a running peer, whose status tells what is amiss', async () => {
    const { cert, key } = authority.issue(40);
    const tls = { certFile: file('old.crt', cert), keyFile: file('old.key', key) };
    const secretFile = file('secret', 's'.repeat(32));
    const third = await configure('third', {
      tls,
      security: { mode: 'permissive' },
      cluster: { name: 'shop', secretFile },
    });
    const [plain] = await Promise.all([cluster.start('plain', { port: 0, cluster: 'shop' }), third.start()]);
    expect(await said(third.cli('join', plain.url))).toBe('OK');
    await eventually('they are linked', async () =>
      /plain .*not encrypted/.test(await said(third.cli('getPeers'))),
    );
    expect(await said(third.cli('status'))).toMatch(
      /^insecure: .*\nlinks not encrypted: plain\nthe certificate ended 10 d/m,
    );
    expect(await said(cli(['--url', plain.url, 'status']))).not.toMatch(/fingerprint|insecure|encrypted/);
    const line = await invite();
    expect(await refusal(cli(['--url', plain.url, 'join', line]))).toContain('does not speak TLS');
    expect(third.log).toContain('callers need neither');
    await plain.kill();
    expect(await said(third.cli('join', line))).toMatch(/^member of "shop" with first/);
    await eventually('it knows all members', async () =>
      (await said(third.cli('getPeers'))).includes('second'),
    );
    expect((await third.cli('removePeer', 'second', '--evict')).stderr).toContain('cluster.secretFile');
    await third.kill();
  }, 30_000);

  test('without a config writes one, which is then found, and never written over', async () => {
    await said(begin('join', await invite()).ended);
    const text = readFileSync(at('rumeur.json'), 'utf8');
    expect(JSON.parse(text)).toMatchObject({
      host: '0.0.0.0',
      cluster: 'shop',
      buckets: { locks: { policy: 'leader' } },
    });
    expect(text).not.toContain('voters');
    file('rumeur.json', `${text} `);
    await said(begin('join', await invite()).ended);
    expect(readFileSync(at('rumeur.json'), 'utf8')).toBe(`${text} `);
  }, 30_000);

  test('takes the invitation out of the list of processes', async () => {
    const silent = createServer((socket) => socket.resume());
    const line = (await invite()).replace(`:${port}`, `:${await listening(silent)}`);
    const { child } = begin('join', line);
    await once(silent, 'connection');
    expect(
      String(execFileSync(requireProgram('ps'), ['-ww', '-o', 'args=', '-p', String(child.pid)])).trim(),
    ).toBe('rumeur');
  });
});

describe('in the end', () => {
  test('no secret is in a log, a status, a list, an export or an error', async () => {
    const texts = [...errors, ...cluster.peers.map(({ log }) => log)];
    for (const args of [['status'], ['getPeers'], ['token', 'list'], ['export', '-'], ['whoami']])
      texts.push(await said(first.cli(...args, '--json')));
    expect(secrets.filter((secret) => texts.join().includes(secret))).toEqual([]);
  });

  test('who takes the port gets not a byte: from no command, and from no watch that connects again', async () => {
    const afar = await token('late', 'read *:*');
    const watch = begin(first.config, 'watch');
    await watch.shows('watching');
    await first.kill('SIGTERM');
    let heard = '';
    const squatter = createTlsServer(authority.issue(), (socket) =>
      socket.on('error', () => socket.destroy()).on('data', (bytes) => socket.end((heard += String(bytes)))),
    );
    await listening(squatter, port);
    expect(await refusal(first.cli('get', 'Ville'))).toContain('has not the key of first');
    expect(await refusal(cli([...afar, 'get', 'Ville']))).toContain('has another key');
    const byName = ['--url', `localhost:${port}`, '--token-file', at('late'), '--ca-file', at('ca.crt')];
    expect(await refusal(cli([...byName, 'get', 'Ville']))).toContain('ALTNAME_INVALID');
    expect(await refusal(watch.ended)).toContain('has not the key of first');
    expect(heard).toBe('');
  }, 30_000);

  test('the store is compacted and checked as any other', async () => {
    await first.kill('SIGTERM');
    await said(first.cli('compact'));
    const report = await said(first.cli('verify', '--store'));
    expect(report).toContain('the store is sound');
    expect(report).not.toContain('trust');
    expect(await said(first.cli('fingerprint'))).toBe(fingerprint);
  });
});
