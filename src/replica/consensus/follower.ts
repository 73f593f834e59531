import { VersionVector } from '../../model/vector/version-vector.ts';
import { checkBucket } from '../../protocol/frame/validate.ts';
import type { Frame } from '../../protocol/frame/frame.ts';
import type { Link } from '../../protocol/link-state.ts';
import { MalformedMessage } from '../../protocol/codec/fields.ts';
import type { Append, GroupHeartbeat } from '../../protocol/messages.ts';
import { mergeRemoteVector } from '../sync/remote-vectors.ts';
import { isReplicationPaused } from '../core/memory-pressure.ts';
import type { Turn } from '../core/turn.ts';
import { ACK_INTERVAL_TIMEOUTS, MAX_TRANSACTION_BYTES, weighFrames } from './limits.ts';
import type { GroupContext } from './group-context.ts';
import type { LeaderRecord } from './system-keys.ts';

/** A correct leader stays well below this, because it pauses once it has exceeded `MAX_UNCOMMITTED_BYTES`. */
const MAX_BUFFERED_BYTES = 2 * MAX_TRANSACTION_BYTES;

/**
 * The follower role for one term. The follower buffers the leader's uncommitted entries in memory, and
 * appends them to its log once it has all earlier entries. A lagging follower keeps buffering and committing
 * new entries while a delta fetches the missing ones. That delta omits the new entries, so the follower catches up
 * as long as its link carries both.
 */
export class Follower {
  readonly leaderRecord: LeaderRecord;
  /** When the last append or heartbeat arrived. It is `-Infinity` while the leader is presumed dead. */
  heardAt = -Infinity;
  readonly #context: GroupContext;
  #received: readonly Frame[] = [];
  /** The last log index and the last round number received from the leader. */
  #last = 0;
  #round = 0;
  /** The index of the last entry that was moved from the buffer into the log. */
  #accepted = 0;
  /** The index in the last acknowledgement, and the time at which it was sent. */
  #acked = 0;
  #ackedAt = -Infinity;
  /** The value of `heardAt` when the wait for the leader was last extended. */
  #extendedAfter = -Infinity;

  constructor(context: GroupContext, leaderRecord: LeaderRecord) {
    this.#context = context;
    this.leaderRecord = leaderRecord;
  }

  /** Whether this voter has reached the leader's commit index once, and so accepts new entries. */
  get hasCaughtUp(): boolean {
    return this.#accepted > 0;
  }

  /** Treats the leader as dead until its next append or heartbeat arrives. */
  presumeLeaderDead(): void {
    this.heardAt = -Infinity;
  }

  /** Returns whether the wait for the leader may be extended. That is allowed once between two of its messages. */
  tryExtendWait(): boolean {
    if (this.#extendedAfter === this.heardAt) return false;
    this.#extendedAfter = this.heardAt;
    return true;
  }

  /** @throws MalformedMessage */
  onAppend(turn: Turn, link: Link, append: Append): void {
    const { log, options } = this.#context;
    const { round, commitIndex } = append;
    // Ignore a delayed message from an older link. Nothing is lost, because the leader resends all
    // uncommitted entries on each new link.
    if (round <= this.#round) return;
    // Keep the old buffer for `#commit`, because `#receiveFrames` drops the newly committed frames.
    const buffered = this.#received;
    this.#receiveFrames(append);
    this.heardAt = turn.now;
    this.#commit(turn, link, buffered, commitIndex);
    // An ack covers all earlier indexes, so the log may take new entries only if no committed one is missing.
    if (log.commitIndex >= commitIndex) this.#accept(turn);
    else this.#fetch(turn, link, commitIndex);
    const last = this.#accepted;
    log.whenDurable(turn, (later) => this.#sendAck(later, link, round, last));
    // If the flush is slow, repeat the previous ack. Otherwise the leader would mistake a slow disk for a
    // network partition (rule "check quorum" in docs/internals/consensus.md).
    if (turn.now - this.#ackedAt > ACK_INTERVAL_TIMEOUTS * options.electionTimeoutMs) {
      this.#sendAck(turn, link, round, this.#acked);
    }
  }

  /** Accepts a heartbeat that shows only that the leader is alive. Returns `false` for any other heartbeat. */
  tryAcceptHeartbeat({ now }: Turn, link: Link, heartbeat: GroupHeartbeat, wantsAck: boolean): boolean {
    const { term, round, commitIndex } = heartbeat;
    const isFromLeader = term === this.leaderRecord.term && link.hello?.peer === this.leaderRecord.peer;
    if (!isFromLeader) return false;
    // The message was delayed on an older link.
    if (round <= this.#round) return false;
    // This voter still has entries to commit or to fetch.
    if (this.#received.length > 0 || this.#context.log.commitIndex < commitIndex) return false;
    // This voter has caught up since its last ack, or its flush is still running.
    if (this.#acked !== commitIndex) return false;
    this.#round = round;
    this.heardAt = now;
    if (wantsAck) this.#ackedAt = now;
    return true;
  }

  #sendAck(turn: Turn, link: Link, round: number, last: number): void {
    this.#acked = last;
    this.#ackedAt = turn.now;
    turn.send(link, {
      type: 'appendAck',
      bucket: this.#context.log.bucket.name,
      term: this.leaderRecord.term,
      round,
      last,
    });
  }

  #receiveFrames({ bucket, base, frames, commitIndex, round }: Append): void {
    checkBucket(frames, bucket);
    const isFullResend = base === commitIndex;
    const continuesPrevious = base === this.#last && base >= commitIndex;
    if (!isFullResend && !continuesPrevious) {
      throw new MalformedMessage('append does not follow the previous append');
    }
    let last = base;
    for (const frame of frames) {
      const hasNextIndex = frame.first <= last + 1 && frame.last > last;
      const isOneInterval = frame.seqs.length === 2;
      if (!hasNextIndex || !isOneInterval || frame.writerId !== this.#context.log.writerId) {
        throw new MalformedMessage('append has gaps or a wrong writer id');
      }
      last = frame.last;
    }
    let received = frames;
    if (!isFullResend) {
      const stillUncommitted = this.#received.filter((frame) => frame.last > commitIndex);
      received = [...stillUncommitted, ...frames];
    }
    if (weighFrames(received) > MAX_BUFFERED_BYTES) {
      throw new MalformedMessage('uncommitted entries exceed the size limit');
    }
    this.#received = received;
    this.#last = last;
    this.#round = round;
  }

  /**
   * Commits entries up to the leader's commit index. Only entries received from this leader are committed.
   */
  #commit(turn: Turn, link: Link, buffered: readonly Frame[], upTo: number): void {
    const { log, peers, core } = this.#context;
    // An entry from an earlier leader may differ from the one that this leader has committed at its index.
    const isLogFromLeader = log.hardState.logTerm === this.leaderRecord.term;
    const logged = isLogFromLeader ? log.uncommitted : [];
    const fromLeader = new Set([...logged, ...buffered]);
    const frames = [...fromLeader].filter(({ last }) => last <= upTo);
    if (frames.length === 0) return;
    // An old entry could bring back a key whose tombstone this peer has missed.
    if (log.isBehindGcWatermark) return;
    if (isReplicationPaused(core, log.bucket)) return;
    const voters = log.voters.flatMap((voter) => peers.findVoterLink(voter) ?? []);
    for (const frame of frames) log.commit(turn, frame, voters, link);
  }

  /** Moves the buffered entries into the log. */
  #accept(turn: Turn): void {
    const { log } = this.#context;
    const { term } = this.leaderRecord;
    if (this.#accepted === this.#last) return;
    this.#accepted = this.#last;
    if (log.hardState.logTerm === term) {
      const newFrames = this.#received.filter(({ last }) => last > log.lastIndex);
      log.append(turn, newFrames);
    } else {
      // The log takes the leader's term together with all of the leader's entries. A partial log with that term
      // could win an election against a complete one (rule "atomic log replacement").
      log.saveHardState(turn, { logTerm: term }, this.#received);
    }
  }

  /** Uses anti-entropy to request the committed entries that this peer lacks. */
  #fetch(turn: Turn, link: Link, upTo: number): void {
    const { bucket, writerId } = this.#context.log;
    if (bucket.activeSync) return;
    const committed = new VersionVector([[writerId, [1, upTo]]]);
    mergeRemoteVector(link, bucket.name, committed);
    turn.emit({ kind: 'mayFetch' });
  }
}
