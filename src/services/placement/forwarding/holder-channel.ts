import { MAX_PAGE_BYTES } from '../../../contract/limits.ts';
import { andThen, type MaybePromise } from '../../../plumbing/async/maybe-promise.ts';
import type { Reply } from '../../../contract/operation.ts';
import { decodeClamp } from '../../../contract/operations/clamp-option.ts';
import { PROTOCOL_18 } from '../../../contract/operations/protocol-18-options.ts';
import { RumeurError } from '../../../model/base/errors.ts';
import type { FairShare } from '../../../model/base/fair-share.ts';
import { isSystemBucket } from '../../../model/base/ids.ts';
import { isStoredName, toUserName } from '../../../model/placement/stored-names.ts';
import type { Engine } from '../../../runtime/engine.ts';
import { ALLOW_ALL } from '../../auth/allow-all.ts';
import { isSubject } from '../../auth/end-user-rules.ts';
import { DEFAULT_CALL_TIMEOUT_MS, setDeadline } from '../../call-waits.ts';
import { VERIFY_COPY } from '../../cluster/verify-buckets.ts';
import { CONFIRM_WRITES } from '../../consensus/lock-releases.ts';
import { READ_VOTERS } from '../../consensus/read-voters.ts';
import { DECIDE, VOTE_OPERATIONS } from '../../decider/decider-operations.ts';
import type { Caller, Operation } from '../../define-operation.ts';
import { findOperation, validateOptions } from '../../dispatcher.ts';
import { SYNC_COPY } from '../../cluster/sync-bucket.ts';
import { COUNT_KEYS } from '../count-keys.ts';
import { MARKING_CODEC } from './marked-values.ts';
import type { PacketOf, RelayStream } from './relay-stream.ts';
import { LocalOwner } from '../../ephemeral/local-owner.ts';
import { CHECK_CLAIMS } from '../../ephemeral/operations.ts';
import { TRANSACTION_STEP } from '../../transactions/step-operation.ts';
import { FIND_CURSOR, PULL_FEED } from '../../watch/routed-streams.ts';

/** A link with more unread bytes gets no further replies to reads. The subjects of JWTs may fill half. */
const MAX_LINK_BACKLOG_BYTES = 32 * 2 ** 20;

export const getMaxBacklog = (callerId: string | undefined): number =>
  isSubject(callerId) ? MAX_LINK_BACKLOG_BYTES / 2 : MAX_LINK_BACKLOG_BYTES;

const createCongestedError = (): RumeurError =>
  new RumeurError('OVERLOADED', 'the link from the holder of the bucket is congested', {
    hint: 'send fewer calls at once, or send them to a holder',
  });

/** The operations that only peers call. */
const PEER_OPERATIONS: readonly Operation[] = [
  READ_VOTERS,
  CONFIRM_WRITES,
  VERIFY_COPY,
  SYNC_COPY,
  COUNT_KEYS,
  FIND_CURSOR,
  PULL_FEED,
  CHECK_CLAIMS,
  TRANSACTION_STEP,
  DECIDE,
  ...VOTE_OPERATIONS,
];

/** Whether a call fetches a part of the forwarding peer's backup. It never includes the trust records. */
function isBackupCall(name: string, options: object): boolean {
  if (name === 'readBackup') return true;
  if (name !== 'startBackup') return false;
  const optionNames = Object.keys(options);
  return optionNames.length === 1 && optionNames[0] === 'buckets';
}

/** The holder's end of a `Channel`. The forwarding peer has authorized the client, and charged its quotas. */
export class HolderChannel {
  readonly #engine: Engine;
  readonly #base: Caller;
  readonly #stream: RelayStream;
  readonly #waitingBytes: FairShare;
  readonly #closed = new AbortController();

  /**
   * @param base a caller of this peer without limits
   * @param waitingBytes limits the replies that wait for room on their links. All channels share it.
   */
  constructor(engine: Engine, base: Caller, stream: RelayStream, waitingBytes: FairShare) {
    this.#engine = engine;
    this.#base = base;
    this.#stream = stream;
    this.#waitingBytes = waitingBytes;
  }

  /** Runs a call on this peer's copy, and sends its reply. The caller must send any error. */
  execute(call: PacketOf<'call'>): MaybePromise<void> {
    const { name, callerId, owner, deadline, maxPageBytes = MAX_PAGE_BYTES } = call;
    const operation = PEER_OPERATIONS.find((candidate) => candidate.name === name) ?? findOperation(name);
    const sentOptions =
      this.#stream.protocol === PROTOCOL_18 ? decodeClamp(name, call.options) : call.options;
    const options = validateOptions(operation, sentOptions);
    const needsCopy = !isBackupCall(name, options) && !VOTE_OPERATIONS.includes(operation);
    if (needsCopy) this.#admit(operation, options.bucket, callerId);
    const caller: Caller = {
      ...this.#base,
      auth: {
        ...ALLOW_ALL,
        callerId,
        subjectGrants: call.subjectGrants,
        isAllowed: (_access, bucket) => toUserName(bucket) === toUserName(options.bucket ?? ''),
      },
      codec: MARKING_CODEC,
      maxPageBytes: Math.min(maxPageBytes, MAX_PAGE_BYTES),
      attemptMs: call.sessionWaitMs,
      replyWithinMs: call.sessionWaitMs === undefined ? call.leaderWaitMs : DEFAULT_CALL_TIMEOUT_MS,
      disconnectSignal: () => this.#closed.signal,
      ...(owner && { getOwner: () => new LocalOwner(owner, undefined) }),
    };
    const timedOptions = deadline ? setDeadline(options, deadline.elapsedMs, deadline.remainingMs) : options;
    const reply = operation.execute(caller, call.args, timedOptions);
    // The link may fill up while a read waits, as a linearizable read or the pull of a feed does.
    const isWaitingRead = operation.access === 'read' && reply instanceof Promise;
    if (isWaitingRead) return reply.then((result) => this.#sendWhenRoom(call, result));
    return andThen(reply, (result) => this.#send(call, result));
  }

  /** Sends a reply once the link has room. Meanwhile, the holder starts no further call of this link. */
  async #sendWhenRoom(call: PacketOf<'call'>, reply: Reply): Promise<void> {
    const { callerId } = call;
    if (!this.#isCongested(callerId)) {
      this.#send(call, reply);
      return;
    }
    // A waiting reply uses memory, so a caller with a JWT may not wait.
    if (isSubject(callerId)) throw createCongestedError();
    const bytes = JSON.stringify(reply).length;
    if (!this.#waitingBytes.hasRoom(callerId, bytes)) throw createCongestedError();
    const { signal } = this.#closed;
    this.#waitingBytes.charge(callerId, bytes);
    try {
      while (this.#isCongested(callerId) && !signal.aborted) await this.#stream.drained.wait();
    } finally {
      this.#waitingBytes.charge(callerId, -bytes);
    }
    if (!signal.aborted) this.#send(call, reply);
  }

  #send({ channel, id }: PacketOf<'call'>, reply: Reply): void {
    this.#stream.send({ type: 'reply', channel, id, reply });
  }

  #admit({ name, isRouted }: Operation, bucket: string | undefined, callerId: string | undefined): void {
    const isUserBucket = isStoredName(bucket) && !isSystemBucket(bucket);
    if (!isRouted || !isUserBucket) {
      throw new RumeurError('FORBIDDEN', `a peer cannot forward this call of "${name}"`);
    }
    if (this.#engine.placement.getCopyState(bucket) !== 'serving') {
      throw new RumeurError('BUCKET_UNAVAILABLE', 'the holder does not serve the bucket');
    }
    if (this.#isCongested(callerId)) throw createCongestedError();
  }

  #isCongested(callerId: string | undefined): boolean {
    return this.#stream.backlog > getMaxBacklog(callerId);
  }

  close(): void {
    this.#closed.abort();
    this.#stream.drained.notify();
  }
}
