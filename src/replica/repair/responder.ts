import QuickLRU from 'quick-lru';
import { TokenBucket } from '../../model/base/token-bucket.ts';
import { equalBytes } from '../../model/base/bytes.ts';
import { getOrCreate } from '../../model/base/collections.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { encodeMessage } from '../../protocol/codec.ts';
import { buildFrames } from '../../protocol/frame/frame-builder.ts';
import { canPush, type Link } from '../../protocol/link-state.ts';
import type {
  AnswerMessage,
  CompareMessage,
  DifferMessage,
  ListingMessage,
  RepairStart,
} from '../../protocol/messages.ts';
import { type BucketState, hasUncoveredDeletes } from '../core/bucket-state.ts';
import { getSharedBucket, hasUnflushedCommit, type ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { RangeLevel } from '../../protocol/hash-tree-blocks.ts';
import { MAX_READ_BYTES } from './limits.ts';
import { diffListing } from './diff-listing.ts';
import { shortHash, EMPTY_BLOCK_HASH } from './entry-comparison.ts';
import { compressResponse } from '../../protocol/vector-patches.ts';

/**
 * The number of bytes read or sent that count as one work unit. Looking up one block or entry also counts as
 * one unit.
 */
const BYTES_PER_UNIT = 1024;
/**
 * The rate limit, in work units, for answering the repair requests of one peer. Looking up a block or an
 * entry costs one unit. Reading or sending one KiB also costs one unit. The limit keeps the repair of a large
 * bucket from delaying the calls of clients.
 */
const WORK_RATE = { burst: 20_000, perMs: 50 };
/**
 * The maximum number of work units spent while the replica handles one `ReplicaInput`, for all peers
 * together.
 */
const UNITS_PER_TURN = MAX_READ_BYTES / BYTES_PER_UNIT;
/** Work budgets are remembered for at least this many peers. */
const MIN_TRACKED = 1024;

type RepairRequest = CompareMessage | ListingMessage;

interface RepairResponse {
  readonly message: DifferMessage | AnswerMessage;
  /** The work units that computing the message has cost. */
  readonly cost: number;
}

/** A response whose entries wait for a flush (rule "flush before send"). */
interface HeldResponse {
  readonly link: Link;
  readonly bucket: BucketState;
  readonly mark: number;
  readonly bytes: Uint8Array;
}

/**
 * Answers repair requests from the current contents of the store. It never changes data, and keeps no session
 * state apart from the pending requests.
 */
export class RepairResponder {
  readonly #core: ReplicaCore;
  /**
   * The latest request for each link and bucket, with the longest-waiting link first. A new request replaces
   * the previous request, which limits the memory that one peer can use.
   */
  readonly #requests = new Map<Link, Map<BucketState, RepairRequest>>();
  /**
   * The work budgets. They are tracked per peer instead of per link, so that reconnecting does not reset
   * them.
   */
  readonly #budgets = new QuickLRU<PeerId, TokenBucket>({ maxSize: MIN_TRACKED });
  /** At most one for each link and bucket. */
  #held: HeldResponse[] = [];

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  enqueue(turn: Turn, link: Link, query: RepairRequest): void {
    const bucket = getSharedBucket(this.#core, link, query.bucket);
    if (!bucket) {
      turn.send(link, {
        type: 'cancel',
        request: query.request,
        reason: 'this peer does not replicate the bucket',
      });
      return;
    }
    const requests = getOrCreate(this.#requests, link, () => new Map());
    requests.set(bucket, query);
    this.#dropHeld(link, bucket);
  }

  #dropHeld(link: Link, bucket: BucketState): void {
    this.#held = this.#held.filter((held) => held.link !== link || held.bucket !== bucket);
  }

  #sendFlushed(turn: Turn): void {
    const { flushedUpTo } = this.#core;
    for (const { link, mark, bytes } of this.#held) {
      if (mark <= flushedUpTo) turn.sendBytes(link, bytes);
    }
    this.#held = this.#held.filter(({ link, mark }) => mark > flushedUpTo && !link.closing);
  }

  onUnshared(link: Link, bucket: BucketState): void {
    this.#dropHeld(link, bucket);
    const requests = this.#requests.get(link);
    if (!requests) return;
    requests.delete(bucket);
    if (requests.size === 0) this.#requests.delete(link);
  }

  /** Serves one request per link. Stops early once it has spent `UNITS_PER_TURN` work units. */
  wake(turn: Turn): void {
    this.#sendFlushed(turn);
    if (turn.hasWritten) return;
    let budget = UNITS_PER_TURN;
    for (const [link, requests] of [...this.#requests]) {
      const [next] = requests;
      if (link.closing) {
        this.#requests.delete(link);
        continue;
      }
      if (!next || !link.hello) continue;
      if (this.#readyAt(link, turn.now) > turn.now) continue;
      if (budget <= 0) return;
      const [bucket, query] = next;
      requests.delete(bucket);
      // Move the link to the end of the queue.
      this.#requests.delete(link);
      if (requests.size > 0) this.#requests.set(link, requests);
      const cost = this.#respond(turn, link, bucket, query);
      budget -= cost;
      const peerBudget = getOrCreate(
        this.#budgets,
        link.hello.peer,
        () => new TokenBucket(turn.now, WORK_RATE),
      );
      peerBudget.spend(turn.now, cost);
    }
  }

  /** Returns when the link's next request may be served, or `Infinity` while its send window is full. */
  #readyAt(link: Link, now: number): number {
    // A requester that stops reading is sent no further responses.
    if (!link.hello || link.closing || !canPush(link)) return Infinity;
    return this.#budgets.get(link.hello.peer)?.readyAt(now) ?? now;
  }

  /** Sends the response to a request, and returns its cost in work units. */
  #respond(turn: Turn, link: Link, bucket: BucketState, query: RepairRequest): number {
    const { message, cost } =
      query.type === 'compare' ? this.#compareBlocks(bucket, query) : this.#answerListing(bucket, query);
    const sent = message.type === 'differ' ? compressResponse(message, bucket.name, link.patches) : message;
    const bytes = encodeMessage(sent);
    const mustWait = message.type === 'answer' && hasUnflushedCommit(this.#core, bucket);
    if (mustWait) this.#held.push({ link, bucket, mark: bucket.commitFlush, bytes });
    else turn.sendBytes(link, bytes);
    return cost + bytes.length / BYTES_PER_UNIT;
  }

  #compareBlocks(bucket: BucketState, { request, n, blocks }: CompareMessage): RepairResponse {
    const indexes = [...blocks.keys()].filter((index) => {
      const block = blocks[index] as CompareMessage['blocks'][number];
      return !equalBytes(this.#getBlockHash(bucket, block), block.sum);
    });
    const start = n === 0 ? describeStart(bucket) : null;
    return { message: { type: 'differ', request, n, blocks: indexes, start }, cost: 1 + blocks.length };
  }

  #getBlockHash(
    { hashTree }: BucketState,
    { writerId, level, index }: CompareMessage['blocks'][number],
  ): Uint8Array {
    const [block] = hashTree.blocks(writerId, level as RangeLevel, index, index);
    return block ? shortHash(block.sum) : EMPTY_BLOCK_HASH;
  }

  #answerListing(bucket: BucketState, { request, n, items }: ListingMessage): RepairResponse {
    const { drop, entries, answered, bytes } = diffListing(this.#core.view, bucket, items);
    const frames = buildFrames(bucket.name, entries);
    const cost = 1 + answered + bytes / BYTES_PER_UNIT;
    return { message: { type: 'answer', request, n, drop, frames, answered }, cost };
  }

  get isBusy(): boolean {
    return this.#requests.size > 0 || this.#held.length > 0;
  }

  nextWakeAt(now: number): number {
    if (this.#held.some(({ mark }) => mark <= this.#core.flushedUpTo)) return now;
    let next = Infinity;
    for (const link of this.#requests.keys()) next = Math.min(next, this.#readyAt(link, now));
    return next;
  }
}

function describeStart(bucket: BucketState): RepairStart {
  const { vector, gcWatermark, consistentFrom } = bucket;
  return hasUncoveredDeletes(bucket) ? { vector, gcWatermark, consistentFrom } : { vector, gcWatermark };
}
