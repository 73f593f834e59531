import { RumeurError } from '../../model/base/errors.js';
import type { BucketName, PeerId } from '../../model/base/ids.js';
import { WRITERS_BUCKET } from '../../model/system-buckets.js';
import type { Bucket } from '../core/bucket.js';
import type { Comparison, ReconcileReport } from '../core/repair-result.js';
import { activeLinks, type Core, linkTo, peerIdOf } from '../core/core.js';
import type { Turn } from '../core/turn.js';
import type { Asker } from './initiator.js';

/** Requests that may wait: each takes as long as the data is large. */
const MOST_REQUESTS = 16;
/**
 * How long a comparison may be put off, milliseconds: whatever mends its bucket goes first, and interrupts it. After that
 * people are told.
 */
const PUT_OFF_MS = 60_000;
/** Differences that the answer to one request names, over all its comparisons. */
const MOST_EXAMPLES = 1000;

/** How soon it is tried again to begin one that was put off, milliseconds. */
const RETRY_MS = 100;

interface Job {
  readonly peer: PeerId;
  readonly bucket: Bucket;
  /** Until when it may be put off; known since it was first to begin. */
  until?: number;
}

interface Verify {
  readonly request: number;
  readonly jobs: Job[];
  readonly comparisons: Comparison[];
  /** Examples that may still be named. */
  room: number;
}

/**
 * Compares buckets with linked peers because somebody asked: one bucket with one peer at a time, request by request. A
 * bucket that is being reconciled is waited for, and one that has to be in the midst of it is compared again.
 */
export class Verification {
  readonly #core: Core;
  readonly #asker: Asker;
  readonly #waiting: Verify[] = [];
  /** When the first job of the first request is to begin; infinite while its session is under way. */
  #dueAt = 0;

  constructor(core: Core, asker: Asker) {
    this.#core = core;
    this.#asker = asker;
    core.tables.register('verifications', MOST_REQUESTS, () => this.#waiting.length);
  }

  /**
   * @param target a peer id or a canonical url; default: each linked peer
   * @param bucket default: each
   * @throws RumeurError `BUCKET_UNKNOWN`, `NOT_FOUND`, `PEER_UNREACHABLE` without a link to the target, `OVERLOADED`
   */
  begin(turn: Turn, request: number, target: string | undefined, bucket: BucketName | undefined): void {
    if (this.#waiting.length >= MOST_REQUESTS) {
      const hint = 'wait for the answers to some of them';
      throw new RumeurError('OVERLOADED', `${MOST_REQUESTS} comparisons are waiting`, { hint });
    }
    const peers = this.#peersOf(target);
    const jobs = this.#bucketsOf(bucket).flatMap((one) => peers.map((peer) => ({ peer, bucket: one })));
    const comparisons = bucket === undefined ? this.#onlyThere(peers) : [];
    this.#waiting.push({ request, jobs, comparisons, room: MOST_EXAMPLES });
    this.wake(turn);
  }

  #peersOf(target: string | undefined): PeerId[] {
    if (target === undefined)
      return activeLinks(this.#core).flatMap(({ hello }) => (hello ? [hello.peer] : []));
    const peer = peerIdOf(this.#core, target);
    if (peer !== undefined && linkTo(this.#core, peer)) return [peer];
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
  #onlyThere(peers: readonly PeerId[]): Comparison[] {
    return peers.flatMap((peer) =>
      [...(linkTo(this.#core, peer)?.refused.keys() ?? [])]
        .filter((bucket) => !this.#core.buckets.has(bucket))
        .map((bucket) => ({ peer, bucket, outcome: 'refused', report: undefined }) as const),
    );
  }

  #bucketsOf(name: BucketName | undefined): Bucket[] {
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

  #begin(turn: Turn, verify: Verify, job: Job): void {
    const { peer, bucket } = job;
    const link = linkTo(this.#core, peer);
    job.until ??= turn.now + PUT_OFF_MS;
    if (!link) done(verify, 'linkDown');
    else if (link.refused.has(bucket.name)) done(verify, 'refused');
    else if (this.#asker.start(turn, link, bucket, 'verify')) this.#dueAt = Infinity;
    else if (turn.now < job.until) this.#dueAt = turn.now + RETRY_MS;
    else done(verify, 'busy');
  }

  /** The session that was begun here has ended. */
  sessionEnded({ now }: Turn, report: ReconcileReport): void {
    this.#dueAt = now;
    const [verify] = this.#waiting;
    const until = verify?.jobs[0]?.until ?? 0;
    if (verify && (report.outcome !== 'interrupted' || now >= until)) done(verify, report.outcome, report);
  }

  nextWakeAt(): number {
    return this.#waiting.length > 0 ? this.#dueAt : Infinity;
  }
}

/** Ends the first job. */
function done(verify: Verify, outcome: Comparison['outcome'], report?: ReconcileReport): void {
  const job = verify.jobs.shift();
  if (!job) return;
  const examples = report?.examples.slice(0, verify.room) ?? [];
  verify.room -= examples.length;
  const { peer, bucket } = job;
  verify.comparisons.push({
    peer,
    bucket: bucket.name,
    outcome,
    report: report && { ...report, examples },
  });
}
