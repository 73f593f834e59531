import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { getHost, NamespaceNetwork } from '../../tools/namespace-network.ts';
import { Clipboard, matchesDocumentedOutput, parseSteps } from '../../tools/doc-steps.ts';
import { eventually, eventuallyPasses } from '../../tools/eventually.ts';
import { readPage, ROOT } from '../../tools/markdown.ts';
import { CLI, type CliResult } from '../../tools/test-peer.ts';
import { requireProgram } from '../../tools/programs.ts';
import { Terminal } from '../../tools/terminal.ts';

/** Each namespace has its own ports. */
const PORT = 3001;
const THAT_URL = `http://${getHost(1)}:${PORT}`;
const LOOPBACK = {};
const SECURE = { host: '0.0.0.0' };
const INSECURE = { ...SECURE, security: { mode: 'off' } };

const clipboard = new Clipboard();
const terminals: Terminal[] = [];
let network: NamespaceNetwork;
let folder: string;
let here: Host;
let there: Host;

/** A network namespace with a folder, in which an operator types commands. */
class Host {
  readonly #slot: number;
  readonly #name: string;
  readonly #home: string;
  #config: object = { port: PORT };
  peer: Terminal | undefined;

  constructor(slot: number, name: string) {
    this.#slot = slot;
    this.#name = name;
    this.#home = join(folder, name);
    mkdirSync(this.#home);
    symlinkSync(CLI, join(this.#home, 'cli.js'));
  }

  #type(command: string): Terminal {
    const terminal = new Terminal([...network.getLauncher(this.#slot), 'sh', '-c', command], this.#home);
    terminals.push(terminal);
    return terminal;
  }

  cli(args: string): Promise<CliResult> {
    return this.#type(`node cli.js ${this.#name} ${args}`).ended;
  }

  /** Runs a command that must succeed, and returns its output. `start` replaces the running peer. */
  async run(command: string): Promise<string> {
    if (command.endsWith(' start')) {
      await this.peer?.kill();
      this.peer = this.#type(command);
      await this.peer.waitForOutput('ready ');
      return this.peer.text;
    }
    const { code, stdout, stderr } = await this.#type(clipboard.pasteInto(command)).ended;
    if (code !== 0) throw new Error(`${command}: ${stderr}`);
    clipboard.copy(command, stdout);
    return stdout;
  }

  configure(changes: object): void {
    this.#config = { ...this.#config, ...changes };
    writeFileSync(join(this.#home, `${this.#name}.json`), JSON.stringify(this.#config));
  }

  async start(changes: object = {}): Promise<void> {
    this.configure(changes);
    await this.run(`node cli.js ${this.#name} start`);
  }
}

/** Checks that `addPeer`, `getPeers`, `doctor` and the log agree. Returns the printed fix. */
async function expectCause(cause: string, exitCode: number): Promise<string> {
  const added = await here.cli(`addPeer ${THAT_URL}`);
  expect(added).toEqual({ code: exitCode, stdout: '', stderr: expect.stringContaining(`(${cause})`) });
  // Each step has a line of its own.
  const fix = /fix: (.*(?:\n {7}.*)*)/.exec(added.stderr)?.[1]?.replace(/\s+/g, ' ') ?? '';
  // Other users can see the arguments of a command.
  expect(fix).not.toContain('<invitation>');
  for (const { stdout } of await Promise.all([here.cli('getPeers'), here.cli('doctor')])) {
    expect(stdout.replace(/\s+/g, ' ')).toContain(`(${cause}) fix: ${fix}`);
  }
  await here.peer?.waitForOutput(JSON.stringify({ cause, fix }).slice(1, -1));
  return fix;
}

/** Does what a printed fix says, and nothing else. */
async function follow(fix: string): Promise<void> {
  for (const step of fix.split('; ')) {
    // The address is right, unless removing it is the whole fix.
    if (step.startsWith('if the address is wrong') && step !== fix) continue;
    const host = step.startsWith('at that peer') ? there : here;
    // Matches `set host to "..."` and `set security.mode to "..."`.
    for (const [, name = '', field, value] of step.matchAll(/set (\w+)(?:\.(\w+))? to "(.*?)"/g)) {
      if (field === undefined) host.configure({ [name]: value });
      else host.configure({ [name]: { [field]: value } });
    }
    if (/(restart it|start it again)$/.test(step)) await host.start();
    for (const [, command = ''] of step.matchAll(/`(.*?)`/g)) {
      if (command.includes('<its config>')) await there.run(command.replace('<its config>', 'two'));
      else await here.run(command);
    }
  }
}

async function expectLinked(): Promise<void> {
  await here.run('node cli.js one set city Lyon');
  await eventually('the write has arrived', async () => (await there.cli('get city')).stdout === 'Lyon\n', {
    withinMs: 60_000,
  });
  expect((await here.cli('getPeers')).stdout).not.toContain('fix:');
}

jest.setTimeout(180_000);

const describeAsRoot = process.getuid?.() === 0 ? describe : describe.skip;

describeAsRoot('two machines (root only)', () => {
  beforeEach(async () => {
    requireProgram('ip');
    requireProgram('unshare');
    folder = mkdtempSync(join(tmpdir(), 'rumeur-machines-'));
    network = await NamespaceNetwork.open(2);
    here = new Host(0, 'one');
    there = new Host(1, 'two');
  });

  afterEach(async () => {
    await Promise.all(terminals.splice(0).map((terminal) => terminal.kill()));
    await network.close();
    rmSync(folder, { recursive: true, force: true, maxRetries: 3 });
  });

  test('the steps of the README link them', async () => {
    // A peer keeps its data beside its config, so the original would write into the checkout.
    copyFileSync(join(ROOT, 'configs/host1.json'), join(folder, 'one/host1.json'));
    const section = /^## Use two machines$(.*?)^## /ms.exec(readPage('README.md').text)?.[1] ?? '';
    const parts = section.split('On the second');
    for (const [index, host] of [here, there].entries()) {
      for (const { text, prints } of parseSteps(parts[index] ?? '')) {
        if (prints === undefined) await host.run(text);
        else await eventually(text, async () => matchesDocumentedOutput(await host.run(text), prints));
      }
    }
    await there.run('node cli.js set city Lyon --acks 2');
    expect(await here.run('node cli.js host1 get city')).toBe('Lyon\n');
  });

  test.each([
    ['this peer too', LOOPBACK],
    ['this peer is secure', SECURE],
    ['this peer has security off', INSECURE],
  ])('the first printed fix works if that peer listens on loopback, and %s', async (_name, config) => {
    await Promise.all([here.start(config), there.start(LOOPBACK)]);
    await follow(await expectCause('LOOPBACK_ONLY', 0));
    await expectLinked();
  });

  test('the first printed fix works if a firewall hides that both peers listen on loopback', async () => {
    await network.dropPackets(1, 0);
    await Promise.all([here.start(LOOPBACK), there.start(LOOPBACK)]);
    const fix = await expectCause('PEER_UNREACHABLE', 0);
    expect(fix).toContain(`open its port (TCP ${PORT})`);
    await network.heal(0, 1);
    await follow(fix);
    await expectLinked();
  });

  test('the fix in the log works for an address in the config', async () => {
    await there.start(LOOPBACK);
    await here.start({ peers: [THAT_URL] });
    await here.peer?.waitForOutput('LOOPBACK_ONLY');
    const fix = /"fix":(".*?[^\\]")/.exec(here.peer?.text ?? '')?.[1] ?? '';
    await follow(JSON.parse(fix) as string);
    await expectLinked();
  });

  test('the fix covers another peer on this machine', async () => {
    const neighbour = new Host(0, 'three');
    await neighbour.start({ port: PORT + 1, peers: [PORT] });
    await Promise.all([here.start(LOOPBACK), there.start(LOOPBACK)]);
    const fix = await expectCause('LOOPBACK_ONLY', 0);
    await follow(fix);
    expect(fix).toContain('disconnects each other peer whose security is off, until it gets the same change');
    await neighbour.start(SECURE);
    await there.run('node cli.js two invite');
    await neighbour.run('node cli.js three join');
    await neighbour.run('node cli.js three set country France --acks 3');
    await expectLinked();
  });

  test.each([
    ['listens on loopback', LOOPBACK],
    ['is secure', SECURE],
  ])('the commands that need no edit work if that peer %s', async (_name, config) => {
    copyFileSync(join(ROOT, 'configs/host1.json'), join(folder, 'one/host1.json'));
    await Promise.all([here.start(LOOPBACK), there.start(config)]);
    const { stderr } = await here.cli(`addPeer ${THAT_URL}`);
    expect(stderr).toMatch(/to edit nothing.*disconnects it from the other local peers.*fix: /s);
    let joiner = here;
    for (const [, where, command = ''] of stderr.matchAll(/^ {4}(here|there): +(.*)$/gm)) {
      const host = where === 'here' ? here : there;
      // The new peer runs beside the old one.
      if (command.endsWith(' start')) host.peer = undefined;
      if (command.endsWith(' join')) joiner = host;
      await host.run(command.replace('<its config>', 'two'));
    }
    await joiner.run('node cli.js wait --synced');
    await joiner.run('node cli.js set city Lyon --acks 2');
    expect((await here.cli('getPeers --json')).stdout).toBe('[]\n');
  });

  test.each([
    ['this peer listens on loopback', LOOPBACK, SECURE],
    ['this peer has security off', INSECURE, SECURE],
    ['that peer has security off', SECURE, INSECURE],
    ['both are secure, in different clusters', SECURE, SECURE],
  ])('the printed fix works if %s', async (_name, thisConfig, thatConfig) => {
    await Promise.all([here.start(thisConfig), there.start(thatConfig)]);
    await follow(await expectCause('INVITATION_NEEDED', 4));
    await expectLinked();
    await eventuallyPasses('doctor passes the network', async () => {
      expect((await here.cli('doctor')).stdout).toMatch(/^ok +network$/m);
    });
  });

  test('the printed fix works for secure clusters with different names', async () => {
    await Promise.all([here.start(SECURE), there.start({ ...SECURE, cluster: 'shop' })]);
    const fix = await expectCause('INVITATION_NEEDED', 4);
    expect(fix).toMatch(/^run .* invite.*only if join reports CLUSTER_MISMATCH, restart the new peer with/);
    await here.start({ cluster: 'shop', dataDir: 'empty' });
    await follow(fix);
    await expectLinked();
  });

  test('both printed fixes work for a peer of another cluster', async () => {
    await Promise.all([here.start(INSECURE), there.start({ ...INSECURE, cluster: 'shop' })]);
    await follow(await expectCause('CLUSTER_MISMATCH', 4));
    expect((await here.cli('getPeers --json')).stdout).toBe('[]\n');
    await here.start({ cluster: { name: 'shop' }, dataDir: 'empty' });
    expect((await here.cli(`addPeer ${THAT_URL}`)).stdout).toBe('OK\n');
  });

  test('the peer that has security off is always the one to join', async () => {
    await Promise.all([here.start(SECURE), there.start(INSECURE)]);
    expect(await expectCause('INVITATION_NEEDED', 4)).toContain('invite` here');
  });

  test('a browser is told the HTTPS address, unless the host name is refused', async () => {
    await there.start(SECURE);
    const curl = `${requireProgram('curl')} -s --noproxy "*" ${THAT_URL}`;
    const page = `${curl} -H "Accept: text/html"`;
    expect(await here.run(page)).toMatch(`This peer needs HTTPS. Open https://${getHost(1)}:${PORT}/\n`);
    expect(await here.run(`${page} -H "Host: evil.example"`)).not.toContain('evil');
    expect(JSON.parse(await here.run(curl))).toMatchObject({ code: 'FORBIDDEN' });
  });

  test('commands name the peer that has the port of a copied config', async () => {
    const copy = new Host(0, 'copy');
    copy.configure({});
    await here.start();
    expect((await copy.cli('start')).stderr).toContain(`the peer one has port ${PORT}`);
    expect((await copy.cli('set city Lyon')).stderr).toBe('note: one has this port, and gets the command\n');
    expect((await here.cli('get city')).stderr).toBe('');
  });

  test('a stopped peer with two addresses is reported once', async () => {
    const neighbour = new Host(0, 'three');
    await neighbour.start({ port: PORT + 1 });
    await here.start({ peers: [`localhost:${PORT + 1}`], log: { level: 'debug' } });
    await here.run('node cli.js one set city Lyon --acks 2');
    await neighbour.peer?.kill();
    await here.peer?.waitForOutput(`cannot reach http://localhost:${PORT + 1}`);
    await here.peer?.waitForOutput(`cannot reach http://127.0.0.1:${PORT + 1}`);
    expect(here.peer?.text.match(/"level":[34]0.*"dial-failed"/g)).toHaveLength(1);
  });

  test('commands print no loopback address for a peer on another machine', async () => {
    await Promise.all([here.start({ peers: [THAT_URL] }), there.start(INSECURE)]);
    await expectLinked();
    expect(await there.run('node cli.js two getPeers')).not.toContain('127.0.0.1');
    expect(await here.run('node cli.js one status --cluster')).toContain(THAT_URL);
    for (const command of ['status', 'status --cluster']) {
      expect(await here.run(`node cli.js --url ${THAT_URL} ${command}`)).not.toContain('127.0.0.1');
    }
  });

  test('a peer whose packets are dropped is unreachable until they pass', async () => {
    await network.dropPackets(1, 0);
    await Promise.all([here.start(INSECURE), there.start(INSECURE)]);
    expect(await expectCause('PEER_UNREACHABLE', 0)).toContain('open its port');
    await network.heal(0, 1);
    await expectLinked();
  });
});
