import { RumeurError } from '../../../../src/index.ts';
import type { Choices } from '../choices.ts';
import type { Deployment } from '../testbed/deployment.ts';
import { HttpDataClient } from '../testbed/http-data-client.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';
import type { ClusterWorkload } from './workload.ts';

/** Returns a violation if the peer has something that was removed. @throws if the peer does not respond */
type RemovalProbe = (peer: OperatedPeer) => Promise<string[]>;

async function acceptsToken(peer: OperatedPeer, token: string): Promise<boolean> {
  try {
    await new HttpDataClient(peer.url, token).get('probe', { bucket: 'default' });
    return true;
  } catch (error) {
    if (error instanceof RumeurError && error.code === 'UNAUTHENTICATED') return false;
    throw error;
  }
}

/**
 * Checks that dead tokens and deleted buckets are gone at each checkpoint, and do not return between two
 * checkpoints. Live tokens must outlast the reclamation of the others.
 */
export class RemovalChecker implements ClusterWorkload {
  readonly #deployment: Deployment;
  readonly #probes: RemovalProbe[] = [];
  #liveTokens: string[] = [];
  /** At the last checkpoint, each of these peers passed each of these probes. */
  #settled = { peers: [] as OperatedPeer[], probes: [] as RemovalProbe[] };

  constructor(deployment: Deployment) {
    this.#deployment = deployment;
  }

  addLiveToken(token: string): void {
    this.#liveTokens.push(token);
  }

  addDeadTokens(tokens: readonly string[]): void {
    for (const token of tokens) {
      this.#probes.push(async (peer) => {
        const isAccepted = await acceptsToken(peer, token);
        return isAccepted ? [`dead token works: ${peer.name} accepts ${token}`] : [];
      });
    }
  }

  addDeletedBucket(name: string): void {
    this.#probes.push(async (peer) => {
      const buckets = await peer.admin.send<object>('GET', '/buckets');
      return name in buckets ? [`deleted bucket exists: ${peer.name} lists ${name}`] : [];
    });
  }

  async work(choose: Choices): Promise<void> {
    const probe = choose.oneIfAny(this.#settled.probes);
    if (!probe) return;
    // A peer that is down shows nothing. The next checkpoint needs a response from every peer.
    const violations = await probe(choose.one(this.#settled.peers)).catch(() => []);
    for (const violation of violations) this.#deployment.recorder.fail(violation);
  }

  async findViolations(): Promise<string[]> {
    const violations: string[] = [];
    for (const peer of this.#deployment.peers) {
      for (const probe of this.#probes) violations.push(...(await probe(peer)));
      for (const token of this.#liveTokens) {
        if (!(await acceptsToken(peer, token))) violations.push(`lost token: ${peer.name} rejects ${token}`);
      }
    }
    return violations;
  }

  settle(): void {
    this.#settled = { peers: [...this.#deployment.peers], probes: [...this.#probes] };
  }

  /** The application stops for a rebuild, which ends all tokens. */
  stop(): Promise<void> {
    this.#liveTokens = [];
    return Promise.resolve();
  }
}
