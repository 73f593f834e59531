import { RumeurError } from '../../model/base/errors.js';
import { type BucketName, type PeerId, WRITERS_BUCKET } from '../../model/base/ids.js';
import type { BucketState } from '../core/bucket-state.js';
import type { VerifyResult, RepairReport } from '../core/repair-result.js';
import { activeLinks, type ReplicaCore, findLink, resolvePeerId } from '../core/shared-state.js';
import type { Turn } from '../core/turn-context.js';
import type { RepairInitiator } from './initiator.js';

/** Requests that may wait: each takes as long as the data is large. */
const MAX_REQUESTS = 16;
/**
 * How long a comparison may be put off, milliseconds: whatever mends its bucket goes first, and interrupts it. After that
 * people are told.
 */
const MAX_POSTPONE_MS = 60_000;
/** Differences that the answer to one request names, over all its comparisons. */
const MAX_EXAMPLES = 1000;

/** How soon it is tried again to begin one that was put off, milliseconds. */
const RETRY_MS = 100;

interface VerifyJob {
  readonly peer: PeerId;
  readonly bucket: BucketState;
  /** Until when it may be put off; known since it was first to begin. */
  until?: number;
}

interface VerifyRequest {
  readonly request: number;
  readonly jobs: VerifyJob[];
  readonly comparisons: VerifyResult[];
  /** Examples that may still be named. */
  examplesLeft: number;
}

/**
 * Compares buckets with linked peers because somebody asked: one bucket with one peer at a time, request by request. A
 * bucket that is being reconciled is waited for, and one that has to be in the midst of it is compared again.
 */
export class Verification {
  readonly #core: ReplicaCore;
  readonly #initiator: RepairInitiator;
  readonly #waiting: VerifyRequest[] = [];
  /** When the first job of the first request is to begin; infinite while its session is under way. */
  #dueAt = 0;

  constructor(core: ReplicaCore, initiator: RepairInitiator) {
    this.#core = core;
    this.#initiator = initiator;
    core.tables.register('verifications', MAX_REQUESTS, () => this.#waiting.length);
  }

  /**
   * @param target a peer id or a canonical url; default: each linked peer
   * @param bucket default: each
   * @throws RumeurError `BUCKET_UNKNOWN`, `NOT_FOUND`, `PEER_UNREACHABLE` without a link to the target, `OVERLOADED`
   */
  begin(turn: Turn, request: number, target: string | undefined, bucket: BucketName | undefined): void {
    if (this.#waiting.length >= MAX_REQUESTS) {
      const hint = 'wait for the answers to some of them';
      throw new RumeurError('OVERLOADED', `${MAX_REQUESTS} comparisons are waiting`, { hint });
    }
    const peers = this.#resolvePeers(target);
    const jobs = this.#resolveBuckets(bucket).flatMap((one) => peers.map((peer) => ({ peer, bucket: one })));
    const comparisons = bucket === undefined ? this.#listRemoteOnlyBuckets(peers) : [];
    this.#waiting.push({ request, jobs, comparisons, examplesLeft: MAX_EXAMPLES });
    this.wake(turn);
  }

  #resolvePeers(target: string | undefined): PeerId[] {
    if (target === undefined)
      return activeLinks(this.#core).flatMap(({ hello }) => (hello ? [hello.peer] : []));
    const peer = resolvePeerId(this.#core, target);
    if (peer !== undefined && findLink(this.#core, peer)) return [peer];
    const known = [...this.#core.addresses.active()].map(({ record }) => record);
    if (!known.some(({ url, id }) => url === target || id === target)) {
      const hint = 'getPeers lists the peers, with the urls and ids by which they are known';
      throw new RumeurError('NOT_FOUND', `no peer is known as '${target}'`, { hint });
    }
    throw new RumeurError('PEER_UNREACHABLE', `there is no link to ${target} at present`, {
      hint: 'compare when it is back; getPeers shows who is connected',
    });
  }

  /** Buckets that only the other side has. */
  #listRemoteOnlyBuckets(peers: readonly PeerId[]): VerifyResult[] {
    return peers.flatMap((peer) =>
      [...(findLink(this.#core, peer)?.refused.keys() ?? [])]
        .filter((bucket) => !this.#core.buckets.has(bucket))
        .map((bucket) => ({ peer, bucket, outcome: 'refused', report: undefined }) as const),
    );
  }

  #resolveBuckets(name: BucketName | undefined): BucketState[] {
    if (name === undefined)
      return [...this.#core.buckets.values()].filter((one) => one.name !== WRITERS_BUCKET);
    const bucket = name === WRITERS_BUCKET ? undefined : this.#core.buckets.get(name);
    if (!bucket) throw new RumeurError('BUCKET_UNKNOWN', `there is no bucket '${name}'`);
    return [bucket];
  }

  wake(turn: Turn): void {
    for (let [verify] = this.#waiting; verify && this.#dueAt <= turn.now; [verify] = this.#waiting) {
      const [job] = verify.jobs;
      if (job) this.#begin(turn, verify, job);
      else {
        this.#waiting.shift();
        turn.reply(verify.request, { kind: 'verified', comparisons: verify.comparisons });
      }
    }
  }

  #begin(turn: Turn, verify: VerifyRequest, job: VerifyJob): void {
    const { peer, bucket } = job;
    const link = findLink(this.#core, peer);
    job.until ??= turn.now + MAX_POSTPONE_MS;
    if (!link) finishJob(verify, 'linkDown');
    else if (link.refused.has(bucket.name)) finishJob(verify, 'refused');
    else if (this.#initiator.start(turn, link, bucket, 'verify')) this.#dueAt = Infinity;
    else if (turn.now < job.until) this.#dueAt = turn.now + RETRY_MS;
    else finishJob(verify, 'busy');
  }

  /** The session that was begun here has ended. */
  sessionEnded({ now }: Turn, report: RepairReport): void {
    this.#dueAt = now;
    const [verify] = this.#waiting;
    const until = verify?.jobs[0]?.until ?? 0;
    if (verify && (report.outcome !== 'interrupted' || now >= until))
      finishJob(verify, report.outcome, report);
  }

  nextWakeAt(): number {
    return this.#waiting.length > 0 ? this.#dueAt : Infinity;
  }
}

/** Ends the first job. */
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
