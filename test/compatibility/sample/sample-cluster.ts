/** A secure cluster of peer processes, each of which can run another build. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConfigInput, Database } from '../../../src/index.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import type { Build } from '../build.ts';

export const PATIENT = { withinMs: 60_000, everyMs: 100 };
const CALL_TIMEOUT_MS = 20_000;

/** What a client needs to reach every peer. */
export interface Credentials {
  readonly token: string;
  readonly fingerprint: string;
}

export class SampleCluster extends Cluster {
  credentials: Credentials = { token: '', fingerprint: '' };
  readonly #clients: Database[] = [];

  constructor() {
    super();
    writeFileSync(join(this.folder, 'secret'), randomBytes(32).toString('base64'), { mode: 0o600 });
  }

  /** Frozen samples contain the name of their cluster, so it is the same in every test. */
  configureMember(name: string, config: ConfigInput): TestPeer {
    return this.configure(name, { ...config, cluster: { name: 'sample', secretFile: 'secret' } });
  }

  async startWith(build: Build, peer: TestPeer, options: readonly string[] = []): Promise<void> {
    peer.build = build.cli;
    await peer.start(options);
  }

  /** Runs a command at a peer, and returns its output. @throws unless the command succeeds */
  async run(build: Build, peer: TestPeer, ...words: string[]): Promise<string> {
    const { code, stdout, stderr } = await cli([peer.config, ...words], { build: build.cli });
    if (code !== 0) throw new Error(`${words.join(' ')} exited with ${code}: ${stderr}${stdout}`);
    return stdout.trim();
  }

  async createCredentials(build: Build, peer: TestPeer): Promise<void> {
    const { connect } = await build.load('client-node');
    const readKeyFile = (name: string): string => readFileSync(join(peer.dataDir, 'keys', name), 'utf8');
    const tls = { ca: readKeyFile('certificate.pem') };
    await using admin = await connect(peer.url, { token: readKeyFile('admin.token').trim(), tls });
    const { token } = await admin.createToken('operator', { grants: ['admin *:*'] });
    const fingerprint = await this.run(build, peer, 'fingerprint', '--cluster');
    this.credentials = { token, fingerprint };
  }

  /** Opens a client of `build`, which closes with the cluster. With several peers, it fails over. */
  async connect(build: Build, peers: readonly TestPeer[], options: object = {}): Promise<Database> {
    const { connect } = await build.load('client-node');
    const { trustFingerprint } = await build.load('tls');
    const settings = {
      token: this.credentials.token,
      tls: trustFingerprint(this.credentials.fingerprint),
      timeoutMs: CALL_TIMEOUT_MS,
      onWarning: () => undefined,
      ...options,
    };
    const endpoints = peers.map(({ url }) => url);
    const db = await (endpoints.length > 1
      ? connect({ endpoints, ...settings })
      : connect(endpoints.join(), settings));
    this.#clients.push(db);
    return db;
  }

  /** Opens one client for each peer. A peer accepts a token only after it has received the token's record. */
  connectEach(build: Build, peers: readonly TestPeer[]): Promise<Database[]> {
    const connectTo = (peer: TestPeer): Promise<Database> =>
      eventually(`${peer.name} accepts a client`, () => this.connect(build, [peer]), PATIENT);
    return Promise.all(peers.map(connectTo));
  }

  async closeClients(): Promise<void> {
    await Promise.all(this.#clients.splice(0).map((db) => db.close()));
  }

  override async stop(): Promise<void> {
    await this.closeClients();
    await super.stop();
  }
}

/** Waits until each of these peers is linked to the others, and has their writes. */
export async function waitForSync(dbs: readonly Database[]): Promise<void> {
  for (const db of dbs) {
    const isSynced = async (): Promise<boolean> => {
      const links = (await db.getPeers()).filter(({ state }) => state === 'connected');
      return links.length >= dbs.length - 1 && (await db.checkSync()).inSync;
    };
    await eventually('a peer is in sync', isSynced, PATIENT);
  }
}
