import { quote } from '../../plumbing/did-you-mean.ts';
import { isInternalRecordKey } from '../../model/base/idempotency-key-prefix.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import type { Cell } from '../../model/cell.ts';
import { stampToText } from '../../model/timestamp.ts';
import { isConnectorsBucket, toUserName } from '../../model/placement/stored-names.ts';
import { splitSetMemberKey } from '../../model/policies/set.ts';
import { hasValue } from '../../model/ttl.ts';
import { FrameUpdate, isChange } from '../../replica/core/frame-update.ts';
import type { CellUpdate, ChangeList, LogEvent } from '../../replica/core/inputs-and-effects.ts';
import type { Engine, EngineListener } from '../../runtime/engine.ts';

/** The log is synchronous, and a reader cannot follow more lines. */
const MAX_LOGGED_WRITES_PER_SECOND = 20;
const WINDOW_MS = 1000;
/** Characters that a terminal may interpret, or that hide or reorder text. */
const UNPRINTABLE = /[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu;
/** The writes of a new member can arrive before its name does. A temporary peer never announces its name. */
const NAME_WAIT_MS = 1000;
const NAME_POLL_MS = 50;

interface PendingLine {
  /** Returns `undefined` if `canWait` is set and the name of the origin is still unknown. */
  readonly format: (canWait: boolean) => string | undefined;
  /** On the monotonic clock. */
  readonly deadline: number;
}

const escapeUnprintable = (text: string): string =>
  text.replace(UNPRINTABLE, (character) => `\\u{${character.codePointAt(0)?.toString(16)}}`);

/**
 * Logs one line for each write that changes a key at this peer, for `log.writes`. It reads no value. Above its
 * rate, it only counts the writes, and logs their number at the end of the second.
 */
export class WriteLogger implements EngineListener {
  readonly #engine: Engine;
  readonly #onLog: (event: LogEvent) => void;
  /** The number of writes in the current window, logged or not. */
  #count = 0;
  #windowTimer: NodeJS.Timeout | undefined;
  /** The lines that wait for a name, or behind such a line. The rate and the deadline limit their number. */
  readonly #pending: PendingLine[] = [];
  #pollTimer: NodeJS.Timeout | undefined;

  constructor(engine: Engine, onLog: (event: LogEvent) => void) {
    this.#engine = engine;
    this.#onLog = onLog;
  }

  onChanges(list: ChangeList): void {
    if (isConnectorsBucket(list.bucket)) return;
    this.#windowTimer ??= setTimeout(() => this.#endWindow(), WINDOW_MS).unref();
    // Reading `changes` would decode the whole frame.
    if (list instanceof FrameUpdate && this.#count >= MAX_LOGGED_WRITES_PER_SECOND) {
      this.#count += countUserChanges(list);
      return;
    }
    for (const change of list.changes) {
      if (isInternalRecordKey(change.entry.key)) continue;
      this.#count++;
      if (this.#count > MAX_LOGGED_WRITES_PER_SECOND) continue;
      this.#pending.push({
        format: this.#createFormatter(change),
        deadline: performance.now() + NAME_WAIT_MS,
      });
    }
    if (!this.#pollTimer) this.#logPending(performance.now());
  }

  onClose(): void {
    this.#logPending(Infinity);
    this.#endWindow();
  }

  #logPending(now: number): void {
    clearTimeout(this.#pollTimer);
    this.#pollTimer = undefined;
    for (const { format, deadline } of [...this.#pending]) {
      const line = format(now < deadline);
      if (line === undefined) {
        this.#pollTimer = setTimeout(() => this.#logPending(performance.now()), NAME_POLL_MS).unref();
        return;
      }
      this.#pending.shift();
      this.#onLog({ level: 'info', event: 'write', message: escapeUnprintable(line) });
    }
  }

  #endWindow(): void {
    const omitted = this.#count - MAX_LOGGED_WRITES_PER_SECOND;
    clearTimeout(this.#windowTimer);
    this.#windowTimer = undefined;
    this.#count = 0;
    if (omitted <= 0) return;
    const writes = omitted === 1 ? '1 more write' : `${omitted} more writes`;
    const message = `${writes} not shown (the log shows ${MAX_LOGGED_WRITES_PER_SECOND} per second)`;
    this.#onLog({ level: 'info', event: 'writes-omitted', message });
  }

  #describeChange({ bucket, entry, isRemoval }: CellUpdate): string {
    const name = toUserName(bucket);
    const place = name === DEFAULT_BUCKET ? '' : ` in ${name}`;
    const isWrite = hasValue(entry) && !isRemoval;
    // The store key of a set contains a member, which is a value.
    if (this.#engine.bucket(bucket).policy.storesSetMembers) {
      return `${isWrite ? 'sadd' : 'srem'} ${quote(splitSetMemberKey(entry.key).key)}${place}`;
    }
    return `${isWrite ? 'write' : 'delete'} ${quote(entry.key)}${place}`;
  }

  #createFormatter(change: CellUpdate): PendingLine['format'] {
    const { bucket, entry, isRemoval, from } = change;
    const action = this.#describeChange(change);
    if (this.#engine.bucket(bucket).policy.usesConsensus) return () => `${action}: committed by the voters`;
    if (!from) return () => `${action}: made here`;
    const neighbour = this.#engine.inspector.identifyPeer(from.peer).name ?? 'an unknown peer';
    const arrival = `received from ${neighbour}${from.via === 'push' ? '' : ' (catching up)'}`;
    // A repair can remove a value without the delete. `entry` is then the removed write.
    if (hasValue(entry) && isRemoval) return () => `${action}: ${arrival}`;
    const { writerId, stamp } = entry;
    return (canWait) => {
      const origin = this.#engine.inspector.identifyWriter(writerId)(stampToText(stamp))?.name ?? undefined;
      if (origin === undefined && canWait) return undefined;
      return `${action}: made at ${origin ?? 'a temporary or unknown peer'}, ${arrival}`;
    };
  }
}

function countUserChanges({ frame, keys, start, end, before }: FrameUpdate): number {
  let count = 0;
  for (let i = start; i < end; i++) {
    if (isInternalRecordKey(keys[i] as string)) continue;
    if (isChange(frame.check(i), before[i - start] as Cell)) count++;
  }
  return count;
}
