import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect, type Database, type Json, type RumeurError } from '../../../../src/client/connect.ts';
import type { ConfigInput } from '../../../../src/index.ts';
import { getKeyFilePaths } from '../../../../src/security/key-files.ts';
import { eventually } from '../../../tools/eventually.ts';
import { JWT_CLAIMS } from '../../../tools/jwt-signer.ts';
import { findFreePorts } from '../../../tools/ports.ts';
import { Proxy } from '../../../tools/proxy.ts';
import { Cluster, type TestPeer } from '../../../tools/test-peer.ts';
import type { Site } from './site.ts';

export const LEADER_BUCKET = 'todos';
export const LWW_BUCKET = 'loose';
/** Elections, restarts and the pauses between attempts to connect add up on a busy machine. */
export const PATIENT = { withinMs: 60_000, everyMs: 50 };
/** A bucket remembers at most 10,000 deletes for its feed. */
const EXPIRING_DELETES = 11_000;
const KEYS_PER_BATCH = 1000;

/** A peer process, and the backend's connection to it. */
export class SecurePeer {
  readonly process: TestPeer;
  readonly port: number;
  /** The proxies of all links between this peer and the others. */
  readonly links: Proxy[];
  admin!: Database;

  constructor(process: TestPeer, port: number, links: Proxy[]) {
    this.process = process;
    this.port = port;
    this.links = links;
  }

  async start(): Promise<void> {
    await this.process.start();
    const token = readFileSync(getKeyFilePaths(this.process.dataDir).adminToken, 'utf8').trim();
    // A client on the same machine needs no TLS.
    this.admin = await connect(`http://127.0.0.1:${this.port}`, { token, timeoutMs: 30_000 });
  }

  async kill(): Promise<void> {
    if (!this.process.running) return;
    await this.process.kill();
    await (this.admin as Database | undefined)?.close();
  }

  isolate(): void {
    for (const link of this.links) link.partition();
  }

  rejoin(): void {
    for (const link of this.links) link.heal();
  }

  /** Returns what this peer has of a user, without the prefix and the receipts. */
  async readValues(user: string, bucket: string): Promise<Record<string, Json>> {
    const prefix = `${user}/`;
    const entries = await Array.fromAsync(this.admin.entries({ bucket, prefix }));
    const pairs = entries.map(({ key, value }) => [key.slice(prefix.length), value] as const);
    return Object.fromEntries(pairs.filter(([key]) => !key.startsWith('~receipt/')));
  }
}

/** Three secure peer processes that accept the JWTs of a site. Their links pass through proxies. */
export class SecureCluster {
  readonly #cluster = new Cluster();
  readonly peers = [] as unknown as [SecurePeer, SecurePeer, SecurePeer];

  get folder(): string {
    return this.#cluster.folder;
  }

  /** The client of the application's backend. */
  get admin(): Database {
    return this.peers[0].admin;
  }

  async open(site: Site, config: Partial<ConfigInput>): Promise<void> {
    const common = { ...this.#buildConfig(site), ...config };
    const ports = await findFreePorts(3);
    const links = ports.map((): Proxy[] => []);
    for (const [i, port] of ports.entries()) {
      const seeds: number[] = [];
      for (const [j, other] of ports.entries()) {
        if (j === i) continue;
        const proxy = await Proxy.to(other, { noDelay: true });
        for (const end of [i, j]) links[end]?.push(proxy);
        seeds.push(proxy.port);
      }
      // Peers also dial advertised addresses. Advertise a dead port, so that no link bypasses the proxies.
      const advertise = `https://127.0.0.1:${i + 1}`;
      const process = this.#cluster.configure(`peer${i + 1}`, { ...common, port, advertise, peers: seeds });
      this.peers.push(new SecurePeer(process, port, links[i] ?? []));
    }
    await this.heal();
  }

  #buildConfig({ origin, signer }: Site): Partial<ConfigInput> {
    const keyFile = join(this.folder, 'app.pub');
    const secretFile = join(this.folder, 'secret');
    writeFileSync(keyFile, signer.pem);
    writeFileSync(secretFile, randomBytes(32).toString('base64'), { mode: 0o600 });
    const grants = [LEADER_BUCKET, LWW_BUCKET].map((bucket) => `read,write ${bucket}:{sub}/*`);
    return {
      cluster: { secretFile },
      security: { mode: 'required', jwt: { ...JWT_CLAIMS, keyFile, grants } },
      allowedOrigins: [origin],
      buckets: { [LEADER_BUCKET]: { policy: 'leader' }, [LWW_BUCKET]: { policy: 'lww' } },
      leader: { electionTimeoutMs: 1500 },
      gossip: { discovery: false, dialBackoffMs: [50, 500], durableWatermarkIntervalMs: 200 },
    };
  }

  /** Ends each partition, starts the peers that are not running, and waits until all reach the leader. */
  async heal(): Promise<void> {
    for (const peer of this.peers) peer.rejoin();
    const stopped = this.peers.filter(({ process }) => !process.running);
    await Promise.all(stopped.map((peer) => peer.start()));
    const options = { bucket: LEADER_BUCKET, consistency: 'linearizable' } as const;
    for (const { admin, process } of this.peers) {
      const read = (): Promise<boolean> => admin.get('probe', options).then(() => true);
      await eventually(`${process.name} reaches the leader`, read, PATIENT);
    }
  }

  async killAll(): Promise<void> {
    await Promise.all(this.peers.map((peer) => peer.kill()));
  }

  async findPeer(role: 'leader' | 'follower'): Promise<SecurePeer> {
    const find = async (): Promise<SecurePeer | undefined> => {
      const states = await Promise.all(
        this.peers.map(({ admin }) => admin.voters({ bucket: LEADER_BUCKET })),
      );
      return this.peers.find((_, i) => states[i]?.role === role);
    };
    return (await eventually(`a peer is a ${role}`, find, PATIENT)) as SecurePeer;
  }

  /** Deletes so many keys of another user that each peer refuses all earlier cursors. */
  async expireCursors(): Promise<void> {
    const bucket = LEADER_BUCKET;
    const since = await readCursor(this.admin, 'now');
    for (let first = 0; first < EXPIRING_DELETES; first += KEYS_PER_BATCH) {
      const entries = Array.from({ length: KEYS_PER_BATCH }, (_, i) => [`other/${first + i}`, 1] as const);
      await this.admin.setMany(entries, { bucket });
    }
    await this.admin.clear({ bucket, prefix: 'other/' });
    for (const { admin, process } of this.peers) {
      const isRefused = (): Promise<boolean> =>
        readCursor(admin, since).then(
          () => false,
          (error: unknown) => (error as RumeurError).code === 'CURSOR_EXPIRED',
        );
      await eventually(`${process.name} refuses the cursor`, isRefused, { ...PATIENT, everyMs: 250 });
    }
  }

  /** Runs a command at the first peer. @throws if it fails */
  async runCommand(...args: string[]): Promise<void> {
    const { code, stderr } = await this.peers[0].process.cli(...args);
    if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}: ${stderr}`);
  }

  /** Destroys all peers with their data, and starts new ones from a backup. */
  async rebuild(backup: string): Promise<void> {
    await this.killAll();
    for (const { process } of this.peers) {
      rmSync(process.dataDir, { recursive: true });
      process.env = { RUMEUR_RESTORE_FROM: backup };
    }
    await this.heal();
  }

  async close(): Promise<void> {
    await this.killAll();
    await this.#cluster.stop();
    for (const link of new Set(this.peers.flatMap(({ links }) => links))) await link.close();
  }
}

async function readCursor(db: Database, since: string): Promise<string> {
  for await (const { cursor, upToDate } of db.changes({ bucket: LEADER_BUCKET, prefix: 'probe/', since })) {
    if (upToDate) return cursor;
  }
  throw new Error('the feed has ended');
}
