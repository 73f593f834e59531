/**
 * Compares the calls on one key with a single server. This module is pure.
 *
 * A history is linearizable if one server could have executed each call at some moment between its start and its
 * end. A leader bucket promises that. A gossip bucket promises it for the writes together with any one read, so two
 * reads may disagree about a write that is not acknowledged yet. A condition that fails counts as a read.
 *
 * The search is that of Wing and Gong, with Lowe's memoization. It suits histories of a few dozen calls.
 */

/** A value, a counter, or the sorted members of a set. `null` stands for an absent key. */
/** An object is the list of its field names. */
export type Content = string | number | readonly string[] | null;

export type KeyOp = { readonly idempotencyKey?: string | undefined } & (
  | { readonly do: 'read' | 'count' | 'count tagged' | 'scard' }
  | { readonly do: 'sismember'; readonly member: string }
  /** `ifValue` stands for `ifVersion`, so each write must have a value of its own. */
  | { readonly do: 'set'; readonly value: Content; readonly isTagged?: boolean; readonly ifValue?: Content }
  | { readonly do: 'delete'; readonly ifValue?: Content }
  | { readonly do: 'invalidate' }
  | { readonly do: 'patch'; readonly field: string; readonly remove: readonly string[] }
  | {
      readonly do: 'incr';
      readonly by: number;
      readonly min?: number;
      readonly max?: number;
      readonly clamp?: boolean;
    }
  | { readonly do: 'sadd' | 'srem'; readonly member: string }
);

/** What a read or an increment returns. Other writes return whether their condition has passed. */
export type KeyResult = Content | boolean;

export interface KeyCall {
  readonly op: KeyOp;
  /** Names the caller and the method in a report. */
  readonly label: string;
  readonly start: number;
  /** `Infinity` if the call has failed. It may then take effect at any later time, or never. */
  readonly end: number;
  /** Absent if any result is right. */
  readonly result?: KeyResult | undefined;
}

export type Guarantee = 'linearizable' | 'acknowledged writes';

export interface HistoryViolation {
  readonly kind: 'conflicting writes' | 'wrong read' | 'reads out of order';
  /** The writes, and the reads that do not fit them. */
  readonly calls: readonly KeyCall[];
}

interface ServerState {
  readonly content: Content;
  readonly isTagged: boolean;
  /** The result for each idempotency key. */
  readonly results: Readonly<Record<string, KeyResult>>;
}

type Outcome = readonly [next: ServerState, result: KeyResult];

const EMPTY: ServerState = { content: null, isTagged: false, results: {} };

const isSame = (a: unknown, b: unknown): boolean => JSON.stringify(a) === JSON.stringify(b);

const listMembers = (content: Content): readonly string[] => (content ?? []) as readonly string[];

function execute(state: ServerState, op: KeyOp): Outcome {
  const { content } = state;
  const store = (next: Content, isTagged = false): ServerState => ({ ...state, content: next, isTagged });
  if ('ifValue' in op && !isSame(op.ifValue, content)) return [state, false];
  switch (op.do) {
    case 'read':
      return [state, content];
    case 'count':
      return [state, Number(content !== null)];
    case 'count tagged':
      return [state, Number(state.isTagged)];
    case 'scard':
      return [state, listMembers(content).length];
    case 'sismember':
      return [state, Number(listMembers(content).includes(op.member))];
    case 'set':
      return [store(op.value, op.isTagged), true];
    case 'delete':
      return [store(null), true];
    case 'invalidate':
      return [state.isTagged ? store(null) : state, true];
    case 'patch': {
      if (content === null) return [state, false];
      const kept = (content as readonly string[]).filter((name) => !op.remove.includes(name));
      return [store([...new Set([...kept, op.field])].sort(), state.isTagged), true];
    }
    case 'incr': {
      const { by, min = -Infinity, max = Infinity, clamp } = op;
      const sum = Number(content) + by;
      const crosses = (by < 0 && sum < min) || (by > 0 && sum > max);
      if (crosses && !clamp) return [state, false];
      const result = clamp ? Math.min(Math.max(sum, min), max) : sum;
      return [store(result), result];
    }
    case 'sadd':
    case 'srem': {
      const members = new Set(listMembers(content));
      if (op.do === 'sadd') members.add(op.member);
      else members.delete(op.member);
      return [store(members.size > 0 ? [...members].sort() : null), true];
    }
  }
}

function executeOnce(state: ServerState, op: KeyOp): Outcome {
  const { idempotencyKey } = op;
  if (idempotencyKey === undefined) return execute(state, op);
  const earlier = state.results[idempotencyKey];
  if (earlier !== undefined) return [state, earlier];
  const [next, result] = execute(state, op);
  return [{ ...next, results: { ...state.results, [idempotencyKey]: result } }, result];
}

function isLinearizable(history: readonly KeyCall[]): boolean {
  const calls = history.toSorted((a, b) => a.start - b.start);
  const tried = new Set<string>();

  /** Whether some order of the calls at these indexes fits. */
  function fits(left: readonly number[], state: ServerState): boolean {
    const firstEnd = Math.min(...left.map((index) => (calls[index] as KeyCall).end));
    // The remaining calls have failed, so they may never have taken effect.
    if (firstEnd === Infinity) return true;
    const position = JSON.stringify([left, state]);
    if (tried.has(position)) return false;
    tried.add(position);
    return left.some((index, i) => {
      const call = calls[index] as KeyCall;
      // A call cannot precede one that ended before it began.
      if (call.start > firstEnd) return false;
      const [next, result] = executeOnce(state, call.op);
      if (call.result !== undefined && !isSame(call.result, result)) return false;
      return fits(left.toSpliced(i, 1), next);
    });
  }

  return fits([...calls.keys()], EMPTY);
}

const READS: readonly KeyOp['do'][] = ['read', 'count', 'count tagged', 'scard', 'sismember'];

const isRead = ({ op, result }: KeyCall): boolean => READS.includes(op.do) || result === false;

/** Returns the first way in which the history of a key differs from one server. The key must start absent. */
export function checkHistory(
  history: readonly KeyCall[],
  guarantee: Guarantee,
): HistoryViolation | undefined {
  const writes = history.filter((call) => !isRead(call));
  const reads = history.filter((call) => isRead(call) && call.end < Infinity);
  const calls = [...writes, ...reads];
  if (isLinearizable(calls)) return undefined;
  if (!isLinearizable(writes)) return { kind: 'conflicting writes', calls: writes };
  const wrong = reads.find((read) => !isLinearizable([...writes, read]));
  if (wrong) {
    return { kind: 'wrong read', calls: [...writes.filter(({ start }) => start < wrong.end), wrong] };
  }
  return guarantee === 'linearizable' ? { kind: 'reads out of order', calls } : undefined;
}

/** Returns one line for each call. */
export function formatCalls(calls: readonly KeyCall[]): string[] {
  return calls
    .toSorted((a, b) => a.start - b.start)
    .map(({ start, end, label, op, result }) => {
      const outcome = result === undefined ? '' : ` = ${JSON.stringify(result)}`;
      return `${start}..${end} ${label} ${JSON.stringify(op)}${outcome}`;
    });
}
