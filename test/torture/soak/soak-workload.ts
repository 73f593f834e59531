import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '../../../src/client/connect.ts';
import { type Database, type ErrorCode, RumeurError } from '../../../src/index.ts';
import type { SoakCluster, SoakPeer } from './soak-cluster.ts';

const TEMPORARY_PEERS = 2;
/** One of this many temporary peers ends with `kill -9`. */
const DEPLOYS_PER_KILL = 15;
const TOKEN_TTL_MS = 60_000;
const CONNECTIONS_PER_TOKEN = 2;
const MAX_ATTEMPTS = 5;
const RETRY_DELAY_MS = 1_000;
const DELAY_CODES: ReadonlySet<string> = new Set(['TIMEOUT', 'OUTCOME_UNKNOWN', 'PEER_UNREACHABLE']);

/** The actions of the soak test. None of them adds live data. */
export class SoakWorkload {
  readonly counts = {
    deploys: 0,
    kills: 0,
    replacements: 0,
    tokens: 0,
    connections: 0,
    buckets: 0,
    retries: 0,
  };
  readonly #cluster: SoakCluster;
  /** One client for each seed. */
  readonly #admins: Database[] = [];
  /** The peers to replace, oldest first. */
  readonly #temporary: SoakPeer[] = [];
  readonly #permanent: SoakPeer[] = [];

  constructor(cluster: SoakCluster) {
    this.#cluster = cluster;
  }

  async start(): Promise<void> {
    const cluster = this.#cluster;
    for (const seed of cluster.seeds) {
      this.#admins.push(await connect(seed.url, { token: cluster.readAdminToken(seed) }));
    }
    this.#permanent.push(await cluster.start('permanent'));
    for (let i = 0; i < TEMPORARY_PEERS; i++) this.#temporary.push(await cluster.start('temporary'));
  }

  async deploy(): Promise<void> {
    this.#temporary.push(await this.#cluster.start('temporary'));
    this.counts.deploys++;
    const isKilled = this.counts.deploys % DEPLOYS_PER_KILL === 0;
    if (isKilled) this.counts.kills++;
    await this.#cluster.destroy(this.#temporary.shift() as SoakPeer, isKilled ? 'SIGKILL' : 'SIGTERM');
  }

  /** An operator evicts every second replaced peer. The cluster evicts the others after the retention time. */
  async replacePermanentPeer(): Promise<void> {
    this.#permanent.push(await this.#cluster.start('permanent'));
    const old = this.#permanent.shift() as SoakPeer;
    await this.#cluster.destroy(old, 'SIGTERM');
    this.counts.replacements++;
    if (this.counts.replacements % 2 === 0) return;
    const admin = this.#admins[0] as Database;
    await this.#retryChange(() => admin.removePeer(old.id, { evict: true }), 'NOT_FOUND');
  }

  /** Issues a token, and connects with it repeatedly. A third of the tokens is revoked, and the rest expires. */
  async logIn(): Promise<void> {
    const index = this.counts.tokens % this.#admins.length;
    const admin = this.#admins[index] as Database;
    const { url } = this.#cluster.seeds[index] as SoakPeer;
    const name = `user${this.counts.tokens}`;
    const options = { grants: ['read,write sessions:*'], ttlMs: TOKEN_TTL_MS };
    this.counts.tokens++;
    const { token } = await this.#retry(() => admin.createToken(name, options));
    for (let i = 0; i < CONNECTIONS_PER_TOKEN; i++) await this.#retry(() => this.#visit(url, token));
    if (this.counts.tokens % 3 === 0) await this.#retryChange(() => admin.revokeToken(name), 'NOT_FOUND');
  }

  /** Disconnects with an open feed, as a browser does. */
  async #visit(url: string, token: string): Promise<void> {
    const db = await connect(url, { token });
    try {
      const key = randomUUID();
      await db.set(key, 'visitor', { bucket: 'sessions', ttlMs: TOKEN_TTL_MS });
      const feed = db.changes({ bucket: 'sessions', prefix: key });
      await feed[Symbol.asyncIterator]().next();
      this.counts.connections++;
    } finally {
      await db.close();
    }
  }

  async useBucket(): Promise<void> {
    const admin = this.#admins[this.counts.buckets % this.#admins.length] as Database;
    const bucket = `job${this.counts.buckets}`;
    this.counts.buckets++;
    await this.#retryChange(() => admin.createBucket(bucket), 'EXISTS');
    await this.#retry(() => admin.set('result', 1, { bucket }));
    await this.#retryChange(() => admin.deleteBucket(bucket), 'BUCKET_UNKNOWN');
  }

  /** @param appliedCode the error of a retry whose earlier attempt was applied */
  async #retryChange(change: () => Promise<unknown>, appliedCode: ErrorCode): Promise<void> {
    let attempts = 0;
    try {
      await this.#retry(() => {
        attempts++;
        return change();
      });
    } catch (error) {
      const wasApplied = attempts > 1 && error instanceof RumeurError && error.code === appliedCode;
      if (!wasApplied) throw error;
    }
  }

  /** Repeats a call that a busy machine has delayed. A permanent refusal is thrown at once. */
  async #retry<T>(call: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call();
      } catch (error) {
        if (!isTransient(error) || attempt === MAX_ATTEMPTS) throw error;
        console.error(`retrying after ${String(error)}`);
        this.counts.retries++;
        await sleep(RETRY_DELAY_MS);
      }
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#admins.map((admin) => admin.close()));
  }
}

function isTransient(error: unknown): boolean {
  if (!(error instanceof RumeurError)) return false;
  return error.retryable || DELAY_CODES.has(error.code);
}
