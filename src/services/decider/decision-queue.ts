import { sleep, waitAtMost } from '../../plumbing/async/abort.ts';
import { type ErrorCode, RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { LinkId, PeerId } from '../../model/base/ids.ts';
import { DEFAULT_CALL_TIMEOUT_MS } from '../call-waits.ts';
import { type DecidedCopy, describeWrite } from './decided-copy.ts';
import type { DecidedWrite, Decisions } from './decider.ts';
import type { DecisionTransport } from './decider-operations.ts';
import type { DeciderRole } from './decider-role.ts';
import type { DeciderRoute, DeciderRoutes } from './decider-routes.ts';

/** A batch has at least one write, and more only within this size. */
const MAX_DECISION_BATCH_BYTES = 2 ** 18;
const CHECK_INTERVAL_MS = 20;
/** The errors of a batch of which the decider has started no write. */
const REFUSALS: ReadonlySet<ErrorCode> = new Set(['BUCKET_UNAVAILABLE', 'OVERLOADED']);
/** With these, a write may still complete at the decider. They would also blame the disk of the caller's peer. */
const DISK_ERRORS: ReadonlySet<ErrorCode> = new Set(['DISK_FAILED', 'DISK_FULL']);
/** After a pause of this process that is this long, the writes get as much time again, to read their replies. */
const PAUSE_MS = 500;
const LINK_CHECK_INTERVAL_MS = 100;
/** If the other holders refuse a batch for this long, this peer decides. */
const MAX_REFUSAL_MS = 1_000;

interface QueuedWrite {
  readonly write: DecidedWrite;
  readonly bytes: number;
  /** On the monotonic clock. */
  readonly deadline: number;
  readonly resolve: (result: unknown) => void;
  readonly reject: (error: RumeurError) => void;
}

/**
 * Takes the conditional writes of one stored bucket to its decider, in the order of their arrival. One batch is in
 * flight at a time, so a decider that refuses it cannot reorder the writes. Only writes of other keys overtake a batch
 * whose link has become slow.
 */
export class DecisionQueue {
  readonly #routes: DeciderRoutes;
  readonly #role: DeciderRole;
  readonly #copy: DecidedCopy;
  readonly #transport: DecisionTransport;
  /** The writes that no peer has started, oldest first. */
  readonly #waiting = new Set<QueuedWrite>();
  /** Those of them that the decider may have received. */
  readonly #sent = new Set<QueuedWrite>();
  #isRunning = false;
  #refusedSince = Infinity;
  #checkedAt = 0;
  #resumedAt = -Infinity;

  constructor(routes: DeciderRoutes, role: DeciderRole, copy: DecidedCopy, transport: DecisionTransport) {
    this.#routes = routes;
    this.#role = role;
    this.#copy = copy;
    this.#transport = transport;
  }

  add(queued: QueuedWrite): void {
    this.#waiting.add(queued);
    if (!this.#isRunning) void this.#run();
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    this.#checkedAt = performance.now();
    const timer = setInterval(() => this.#rejectOverdue(), CHECK_INTERVAL_MS);
    while (this.#waiting.size > 0) {
      try {
        await this.#attempt();
      } catch (thrown) {
        this.#reject([...this.#waiting.difference(this.#sent)], toRumeurError(thrown));
      }
    }
    clearInterval(timer);
    this.#refusedSince = Infinity;
    this.#isRunning = false;
  }

  async #attempt(): Promise<void> {
    if (this.#listReady().next().done) return sleep(CHECK_INTERVAL_MS);
    const error = this.#copy.findError();
    if (error) throw error;
    this.#routes.refresh();
    const route = this.#choose();
    if ('awaited' in route) {
      this.#routes.dial(route.awaited);
      await sleep(CHECK_INTERVAL_MS);
    } else if (route.link === undefined) {
      await this.#role.run(() => this.#decideHere());
    } else {
      await this.#forward(route.peer, route.link);
    }
  }

  #choose(): DeciderRoute {
    const hasGivenUp = performance.now() - this.#refusedSince >= MAX_REFUSAL_MS;
    return hasGivenUp ? this.#routes.self : this.#routes.choose();
  }

  #decideHere(): void {
    // This peer may have handed the role over while it waited for the votes.
    if (this.#routes.isStopping && this.#choose() !== this.#routes.self) return;
    for (const queued of this.#listReady()) {
      this.#waiting.delete(queued);
      queued.resolve(this.#role.track(this.#copy.execute(queued.write)));
    }
    this.#refusedSince = Infinity;
  }

  async #forward(peer: PeerId, link: LinkId): Promise<void> {
    const startedAt = performance.now();
    const candidates = this.#listBatch();
    const inputs = await this.#copy.listInputs(candidates.map(({ write }) => write));
    const batch = candidates.filter((queued) => this.#waiting.has(queued));
    if (batch.length === 0) return;
    for (const queued of batch) this.#sent.add(queued);
    const writes = batch.map(({ write }) => write);
    const reply = this.#transport.decide(link, { writes, inputs, causes: this.#copy.causes });
    const ended = this.#awaitReply(reply, batch, link).then(
      (decisions) => this.#accept(batch, decisions),
      (thrown: unknown) => this.#fail(batch, toRumeurError(thrown), peer, startedAt),
    );
    const hasEnded = ended.then(() => true);
    while (!this.#routes.isSlow(link)) {
      if (await waitAtMost(hasEnded, LINK_CHECK_INTERVAL_MS)) return;
    }
  }

  /** After a freeze, a hanging disk or a congested link, the reply may take minutes. */
  async #awaitReply(reply: Promise<Decisions>, batch: QueuedWrite[], link: LinkId): Promise<Decisions> {
    const overdueAt = performance.now() + DEFAULT_CALL_TIMEOUT_MS;
    for (;;) {
      const decisions = await waitAtMost(reply, LINK_CHECK_INTERVAL_MS);
      if (decisions) return decisions;
      const isAbandoned = performance.now() >= overdueAt && !batch.some((queued) => this.#sent.has(queued));
      // The channel of a closed link reports whether the decider has started the batch.
      if (isAbandoned || this.#routes.isSilent(link)) {
        throw new RumeurError('PEER_UNREACHABLE', 'the deciding peer does not respond');
      }
    }
  }

  #accept(batch: readonly QueuedWrite[], decisions: Decisions): void {
    this.#refusedSince = Infinity;
    for (const queued of batch) this.#remove(queued);
    void this.#settle(batch, decisions);
  }

  #fail(batch: readonly QueuedWrite[], error: RumeurError, peer: PeerId, startedAt: number): void {
    this.#routes.skip(peer);
    if (REFUSALS.has(error.code)) {
      this.#refusedSince = Math.min(this.#refusedSince, startedAt);
      for (const queued of batch) this.#sent.delete(queued);
      return;
    }
    // The writes may be applied, and must not run again.
    this.#reject(batch, error.code === 'TOO_LARGE' ? error : createUnknownOutcomeError(error));
  }

  /** A caller can read the outcome at this peer, also the value that has failed its condition. */
  async #settle(batch: readonly QueuedWrite[], { outcomes, outputs }: Decisions): Promise<void> {
    const lastDeadline = Math.max(...batch.map(({ deadline }) => deadline));
    this.#copy.recordDecided(outputs);
    await waitAtMost(this.#copy.awaitStored(outputs), lastDeadline - performance.now());
    for (const [i, { resolve, reject }] of batch.entries()) {
      const outcome = outcomes[i];
      if (!(outcome instanceof RumeurError)) resolve(outcome);
      else reject(DISK_ERRORS.has(outcome.code) ? createUnknownOutcomeError(outcome) : outcome);
    }
  }

  #listBatch(): QueuedWrite[] {
    const batch: QueuedWrite[] = [];
    let bytes = 0;
    for (const queued of this.#listReady()) {
      bytes += queued.bytes;
      if (batch.length > 0 && bytes > MAX_DECISION_BATCH_BYTES) break;
      batch.push(queued);
    }
    return batch;
  }

  /** Yields the waiting writes, except those in flight and those that must follow them. */
  *#listReady(): Generator<QueuedWrite, void> {
    if (this.#sent.size === 0) {
      yield* this.#waiting;
      return;
    }
    const busy = new Set<string>();
    for (const queued of this.#waiting) {
      const { keys, idempotencyKey } = describeWrite(queued.write);
      const names = idempotencyKey === undefined ? keys : [...keys, idempotencyKey];
      const isBlocked = this.#sent.has(queued) || names.some((name) => busy.has(name));
      if (isBlocked) {
        for (const name of names) busy.add(name);
      } else {
        yield queued;
      }
    }
  }

  #rejectOverdue(): void {
    const now = performance.now();
    if (now - this.#checkedAt > PAUSE_MS) this.#resumedAt = now;
    this.#checkedAt = now;
    if (now - this.#resumedAt < PAUSE_MS) return;
    for (const queued of this.#waiting) {
      if (now < queued.deadline) continue;
      this.#reject([queued], this.#sent.has(queued) ? createUnknownOutcomeError() : createUndecidedError());
    }
  }

  #reject(writes: readonly QueuedWrite[], error: RumeurError): void {
    for (const queued of writes) {
      this.#remove(queued);
      queued.reject(error);
    }
  }

  #remove(queued: QueuedWrite): void {
    this.#waiting.delete(queued);
    this.#sent.delete(queued);
  }
}

const createUnknownOutcomeError = (cause?: RumeurError): RumeurError =>
  new RumeurError(
    'OUTCOME_UNKNOWN',
    'the peer that decides the conditions of the bucket has not confirmed the write',
    {
      hint: "the write may have been applied: read the key before you repeat it. Behind a slow line, raise timeoutMs, or check only this peer's copy with consistency: 'stale'",
      cause,
    },
  );

export const createUndecidedError = (): RumeurError =>
  new RumeurError('CATCHING_UP', 'no peer could decide the condition of this write before its deadline', {
    hint: "the write was not applied. Retry, or check only this peer's copy with consistency: 'stale'",
  });
