import { RumeurError } from '../../model/base/errors.ts';
import { type BucketName, CATALOG_BUCKET, type PeerId, WRITERS_BUCKET } from '../../model/base/ids.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { BucketState } from '../core/bucket-state.ts';
import type { VerifyResult, RepairReport } from '../core/repair-result.ts';
import { activeLinks, type ReplicaCore, findLink, getSharedBucket } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { RepairInitiator } from './initiator.ts';
import { resolvePeerId } from '../core/peer-addresses.ts';

const UNVERIFIED: ReadonlySet<BucketName> = new Set([WRITERS_BUCKET, CATALOG_BUCKET]);

/**
 * The maximum number of queued `verify` requests. The limit is low because each request takes time
 * proportional to the amount of data.
 */
const MAX_REQUESTS = 16;
/**
 * How long a verification waits while its bucket is being repaired, because repairs take priority. After this
 * time, the verification reports `busy` or `interrupted`.
 */
const MAX_POSTPONE_MS = 60_000;
/** The maximum number of differences listed in one reply, across all buckets and neighbours. */
const MAX_EXAMPLES = 1000;

/** How often a postponed verification tries to start. */
const RETRY_MS = 100;

interface VerifyJob {
  readonly peer: PeerId;
  readonly bucket: BucketState;
  /** The time after which the job is no longer postponed. It is set on the first attempt. */
  until?: number;
}

interface VerifyRequest {
  readonly request: number;
  readonly jobs: VerifyJob[];
  readonly comparisons: VerifyResult[];
  /** How many more differences the reply may list as examples. */
  examplesLeft: number;
}

/**
 * Runs `verify` requests in order, comparing one bucket with one neighbour at a time. If a repair interrupts
 * a comparison, the comparison restarts afterwards.
 */
export class Verification {
  readonly #core: ReplicaCore;
  readonly #initiator: RepairInitiator;
  readonly #waiting: VerifyRequest[] = [];
  /** When to start the next job. `Infinity` while a session is running. */
  #dueAt = 0;

  constructor(core: ReplicaCore, initiator: RepairInitiator) {
    this.#core = core;
    this.#initiator = initiator;
    core.tables.register('verifications', MAX_REQUESTS, () => this.#waiting.length);
  }

  /**
   * Queues a `verify` request.
   * @param target a peer id or a canonical URL. Default: all neighbours.
   * @param name the bucket to verify. Default: all buckets.
   * @throws RumeurError `BUCKET_UNKNOWN`, `NOT_FOUND`, `OVERLOADED`, or `PEER_UNREACHABLE` if the target is
   *   not connected
   */
  begin(turn: Turn, request: number, target: string | undefined, name: BucketName | undefined): void {
    if (this.#waiting.length >= MAX_REQUESTS) {
      const hint = 'retry after some of the queued requests have finished';
      throw new RumeurError('OVERLOADED', `${MAX_REQUESTS} verify requests are already queued`, { hint });
    }
    const peers = this.#resolvePeers(target);
    const jobs: VerifyJob[] = [];
    for (const bucket of this.#resolveBuckets(name)) {
      for (const peer of peers) {
        const link = findLink(this.#core, peer);
        if (isHeldByNeighbour(link, bucket)) jobs.push({ peer, bucket });
      }
    }
    this.#waiting.push({ request, jobs, comparisons: [], examplesLeft: MAX_EXAMPLES });
    this.wake(turn);
  }

  #resolvePeers(target: string | undefined): PeerId[] {
    if (target === undefined) {
      return activeLinks(this.#core).flatMap(({ hello }) => (hello ? [hello.peer] : []));
    }
    const peer = resolvePeerId(this.#core, target);
    if (peer !== undefined && findLink(this.#core, peer)) return [peer];
    const addresses = [...this.#core.addresses.active()].map(({ record }) => record);
    if (!addresses.some(({ url, id }) => url === target || id === target)) {
      const hint = 'getPeers lists the known peers with their URLs and ids';
      throw new RumeurError('NOT_FOUND', `unknown peer '${target}'`, { hint });
    }
    throw new RumeurError('PEER_UNREACHABLE', `not connected to ${target}`, {
      hint: 'retry when the peer is back; getPeers shows which peers are connected',
    });
  }

  #resolveBuckets(name: BucketName | undefined): BucketState[] {
    if (name === undefined) {
      return [...this.#core.buckets.values()].filter((bucket) => !UNVERIFIED.has(bucket.name));
    }
    const bucket = UNVERIFIED.has(name) ? undefined : this.#core.buckets.get(name);
    if (!bucket) throw new RumeurError('BUCKET_UNKNOWN', `unknown bucket '${name}'`);
    return [bucket];
  }

  wake(turn: Turn): void {
    while (this.#dueAt <= turn.now) {
      const [verify] = this.#waiting;
      if (!verify) return;
      const [job] = verify.jobs;
      if (job) {
        this.#startJob(turn, verify, job);
      } else {
        this.#waiting.shift();
        turn.reply(verify.request, { kind: 'verified', comparisons: verify.comparisons });
      }
    }
  }

  #startJob(turn: Turn, verify: VerifyRequest, job: VerifyJob): void {
    const { peer, bucket } = job;
    const link = findLink(this.#core, peer);
    job.until ??= turn.now + MAX_POSTPONE_MS;
    if (!link) {
      finishJob(verify, 'linkDown');
      return;
    }
    if (getSharedBucket(this.#core, link, bucket.name) !== bucket) {
      finishJob(verify, 'refused');
      return;
    }
    const hasStarted = this.#initiator.start(turn, link, bucket, 'verify');
    if (hasStarted) this.#dueAt = Infinity;
    else if (turn.now < job.until) this.#dueAt = turn.now + RETRY_MS;
    else finishJob(verify, 'busy');
  }

  /** Called when the running `verify` session has ended. */
  onRepairEnded({ now }: Turn, report: RepairReport): void {
    this.#dueAt = now;
    const [verify] = this.#waiting;
    if (!verify) return;
    const until = verify.jobs[0]?.until ?? 0;
    const willRestart = report.outcome === 'interrupted' && now < until;
    if (!willRestart) finishJob(verify, report.outcome, report);
  }

  nextWakeAt(): number {
    return this.#waiting.length > 0 ? this.#dueAt : Infinity;
  }
}

const isHeldByNeighbour = (link: Link | undefined, { name }: BucketState): boolean =>
  link !== undefined && (link.shared.has(name) || link.refused.has(name));

/** Removes the first job and records its result. */
function finishJob(verify: VerifyRequest, outcome: VerifyResult['outcome'], report?: RepairReport): void {
  const job = verify.jobs.shift();
  if (!job) return;
  const examples = report?.examples.slice(0, verify.examplesLeft) ?? [];
  verify.examplesLeft -= examples.length;
  const { peer, bucket } = job;
  verify.comparisons.push({
    peer,
    bucket: bucket.name,
    outcome,
    report: report && { ...report, examples },
  });
}
