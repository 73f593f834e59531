import { connect } from '../../../../src/client/connect.ts';
import type { Database } from '../../../../src/index.ts';
import type { Choices } from '../choices.ts';
import { toValueState } from '../model.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import type { ClusterWorkload } from './workload.ts';

/** Shorter than the longest fault, so that a token also expires while its client is disconnected. */
const TOKEN_TTL_MS = 5000;
const SUBJECT = 'ann';
const FOREIGN_KEY = 'users/bob/secret';

/** A user whose one client outlives many tokens. The user writes its own keys, and tries to read another's. */
export class JwtUser implements ClusterWorkload {
  readonly #deployment: Deployment;
  #db: Database | undefined;
  #listed: readonly string[] = [];
  #lastValue = 0;

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  async work(choose: Choices): Promise<void> {
    const db = this.#db;
    if (!db) return;
    const deployment = this.#deployment;
    const bucket = deployment.buckets.find(({ name }) => name === 'default') as LiveBucket;
    const client = { name: 'jwt-client', kind: 'cluster-client', db } as const;
    const target = { feature: 'jwt', client, bucket };
    if (choose.chance(0.1)) {
      const forbidden = { ...target, conflictCodes: ['FORBIDDEN'] };
      const { status } = await deployment.call(forbidden, `${FOREIGN_KEY} get`, () => db.get(FOREIGN_KEY));
      if (status === 'acknowledged') deployment.recorder.fail(`wrong access: ${SUBJECT} read ${FOREIGN_KEY}`);
      return;
    }
    this.#lastValue++;
    const value = `v${this.#lastValue}`;
    const key = `users/${SUBJECT}/${value}`;
    const { status } = await deployment.call(target, `${key} set`, () => db.set(key, value));
    bucket.model.register(key).write(toValueState(value), status);
  }

  /** Connects at the first checkpoint. @throws until the client works again */
  async findViolations(): Promise<string[]> {
    const { permanentPeers, jwtSigner } = this.#deployment;
    const endpoints = permanentPeers.map(({ url }) => url);
    // The client trusts no certificate, so it cannot use the peers that it discovers.
    const hasListedPeer = this.#listed.some((url) => endpoints.includes(url));
    if (!hasListedPeer) await this.stop();
    if (!this.#db) this.#listed = endpoints;
    this.#db ??= await connect({ endpoints, token: () => jwtSigner.sign(SUBJECT, { ttlMs: TOKEN_TTL_MS }) });
    await this.#db.get(`users/${SUBJECT}/probe`);
    return [];
  }

  async stop(): Promise<void> {
    await this.#db?.close();
    this.#db = undefined;
  }
}
