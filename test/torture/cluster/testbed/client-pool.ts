import { type ClusterDatabase, connect } from '../../../../src/client/connect.ts';
import type { Database } from '../../../../src/index.ts';
import { trustFingerprint } from '../../../../src/tls.ts';
import type { Choices } from '../choices.ts';
import type { ClusterPlan, InterfaceName } from '../plan.ts';
import { describeError, type HistoryRecorder } from '../recorder.ts';
import { type DataCalls, HttpDataClient } from './http-data-client.ts';
import type { OperatedPeer } from './operated-peer.ts';

const CLOSED_WITH_PEER: readonly InterfaceName[] = ['embedded', 'shared'];

export interface PooledClient<Calls = DataCalls> {
  readonly name: string;
  readonly kind: InterfaceName;
  readonly db: Calls;
  /** Absent for a cluster client. */
  readonly peer?: OperatedPeer;
}

/** The clients of the application. A client stays open through all faults, for as long as its peer exists. */
export class ClientPool {
  /** The clients that implement all of `Database`. */
  library: PooledClient<Database>[] = [];
  /** The peers that the application uses. A new peer is among them from its first checkpoint. */
  peers: readonly OperatedPeer[] = [];
  #http: PooledClient[] = [];
  /** The peers in the endpoint list of the cluster client that still exist. */
  #listed: readonly OperatedPeer[] = [];
  /** All clients share this token. */
  #token: string | undefined;
  #fingerprint: string | undefined;
  #connections = 0;
  readonly #plan: ClusterPlan;
  readonly #onWarning: (warning: Error) => void;

  constructor(plan: ClusterPlan, recorder: HistoryRecorder) {
    this.#plan = plan;
    this.#onWarning = (warning) => recorder.log(`a client warns: ${describeError(warning)}`);
  }

  get token(): string | undefined {
    return this.#token;
  }

  get all(): PooledClient[] {
    return [...this.library, ...this.#http];
  }

  /** Connects the missing clients. Call it again after a failure. */
  async connectMissing(peers: readonly OperatedPeer[], choose: Choices): Promise<void> {
    const { interfaces, isSecure, hasClientTls } = this.#plan;
    const permanentPeers = peers.filter((peer) => !peer.isTemporary);
    if (isSecure) this.#token ??= await createToken(choose.one(permanentPeers));
    if (hasClientTls) this.#fingerprint ??= await readFingerprint(choose.one(permanentPeers));
    this.peers = [...peers];
    // Streams, locks and transactions need a library client.
    const needsOneUrl = interfaces.includes('one-url') || interfaces.every((kind) => kind === 'http');
    for (const peer of peers) {
      if (this.all.some((client) => client.peer === peer)) continue;
      const describe = (kind: InterfaceName) => ({ name: `${kind}@${peer.name}`, kind, peer });
      if (needsOneUrl) this.library.push({ ...describe('one-url'), db: await this.connectTo(peer) });
      if (peer.embedded) this.library.push({ ...describe('embedded'), db: peer.embedded });
      if (peer.shared?.db) this.library.push({ ...describe('shared'), db: peer.shared.db });
      if (interfaces.includes('http')) {
        this.#http.push({ ...describe('http'), db: new HttpDataClient(peer.url, this.#token) });
      }
    }
    if (interfaces.includes('cluster-client')) await this.#connectClusterClient(permanentPeers, choose);
  }

  /** Replaces a client that has lost all its endpoints. The old one closes last, so the pool is never empty. */
  async #connectClusterClient(permanentPeers: readonly OperatedPeer[], choose: Choices): Promise<void> {
    const kind = 'cluster-client';
    const former = this.library.find((client) => client.kind === kind);
    // A client with a token dials discovered peers only over TLS.
    const needsNewEndpoints = this.#plan.isSecure && !this.#plan.hasClientTls && this.#listed.length === 0;
    if (former && !needsNewEndpoints) return;
    const balance = choose.chance(0.5) ? 'round-robin' : undefined;
    const db = await this.connectToAll(permanentPeers, balance);
    this.#listed = permanentPeers;
    this.library.push({ name: kind, kind, db });
    await this.#close((client) => client === former);
  }

  /** Call it when the test process has opened the shared peer again. */
  replaceShared(db: Database): void {
    this.library = this.library.map((client) => (client.kind === 'shared' ? { ...client, db } : client));
  }

  /** Returns a new client that uses no other peer, with each form of `connect` in turn. The caller must close it. */
  connectTo(peer: OperatedPeer): Promise<ClusterDatabase> {
    const url = this.#getUrl(peer);
    const options = this.#buildOptions();
    this.#connections++;
    if (this.#connections % 2 === 0) return connect({ endpoints: [url], discover: false, ...options });
    return connect(url, options);
  }

  /** Returns a new cluster client. The caller must close it. */
  connectToAll(peers: readonly OperatedPeer[], balance?: 'round-robin'): Promise<ClusterDatabase> {
    const endpoints = peers.map((peer) => this.#getUrl(peer));
    return connect({ endpoints, balance, ...this.#buildOptions() });
  }

  #getUrl({ url }: OperatedPeer): string {
    return this.#plan.hasClientTls ? url.replace('http:', 'https:') : url;
  }

  #buildOptions() {
    const tls = this.#fingerprint === undefined ? undefined : trustFingerprint(this.#fingerprint);
    return { token: this.#token, tls, onWarning: this.#onWarning };
  }

  async disconnectFrom(peer: OperatedPeer): Promise<void> {
    this.peers = this.peers.filter((other) => other !== peer);
    this.#listed = this.#listed.filter((other) => other !== peer);
    await this.#close((client) => client.peer === peer);
  }

  async disconnectAll(): Promise<void> {
    this.#token = undefined;
    this.#fingerprint = undefined;
    await this.#close(() => true);
  }

  async #close(isSelected: (client: PooledClient) => boolean): Promise<void> {
    const remote = this.library.filter(
      (client) => isSelected(client) && !CLOSED_WITH_PEER.includes(client.kind),
    );
    this.library = this.library.filter((client) => !isSelected(client));
    this.#http = this.#http.filter((client) => !isSelected(client));
    await Promise.all(remote.map(({ db }) => db.close()));
  }
}

async function readFingerprint(peer: OperatedPeer): Promise<string> {
  const { stdout } = await peer.runCommand(['fingerprint', '--cluster']);
  return stdout.trim();
}

async function createToken(peer: OperatedPeer): Promise<string> {
  const result = await peer.runCommand([
    'token',
    'create',
    'application',
    '--grant',
    'read,write,admin *:*',
    '--json',
  ]);
  return (JSON.parse(result.stdout) as { token: string }).token;
}
