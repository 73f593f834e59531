/*
 * The state of a record as a CRDT: a map of last-writer-wins registers, and the deletes that it knows. Every write
 * holds a whole state. See "Records" in docs/internals/replication.md.
 */
import { getTimeMillis, maxTime, NEVER, type RecordTime } from './record-time.ts';

/** A field, the TTL or the tags. `text` is JSON, or `null` after a removal. */
export interface Register {
  readonly text: string | null;
  readonly time: RecordTime;
}

export interface Deletes {
  /** The time of the latest delete. */
  readonly deletedAt: RecordTime;
  /**
   * A record that does not know of that delete is deleted if it was created up to this time. It exceeds `deletedAt`
   * only if a deleted record had been merged with one that was created later.
   */
  readonly deletedUpTo: RecordTime;
}

/** The times of a record that belong to no register. */
export interface Lifetime {
  readonly createdAt: RecordTime;
  /** It exceeds `createdAt` if records that were created concurrently have been merged. */
  readonly lastCreatedAt: RecordTime;
  /** A field without a register counts as removed at this time. */
  readonly forgottenUpTo: RecordTime;
}

export interface RecordContent extends Lifetime {
  /** By name as JSON text, in the order of the object. */
  readonly fields: ReadonlyMap<string, Register>;
  readonly expiry: Register;
  readonly tags: Register;
}

export interface RecordState extends Deletes {
  /** A tombstone has none. */
  readonly content?: RecordContent | undefined;
}

export const NO_RECORD: RecordState = { deletedAt: NEVER, deletedUpTo: NEVER };

/** The value breaks a tie, so that peers converge. */
function isNewer(a: Register, b: Register): boolean {
  if (a.time !== b.time) return a.time > b.time;
  if (b.text === null) return false;
  return a.text === null || a.text > b.text;
}

const pickNewer = (a: Register, b: Register): Register => (isNewer(b, a) ? b : a);

export const getField = ({ fields, forgottenUpTo }: RecordContent, name: string): Register =>
  fields.get(name) ?? { text: null, time: forgottenUpTo };

/** Whether `earlier` adds nothing to `later`. The relation is transitive. */
export function includesState(later: RecordState, earlier: RecordState): boolean {
  if (later.deletedAt < earlier.deletedAt || later.deletedUpTo < earlier.deletedUpTo) return false;
  if (!earlier.content) return true;
  // The last creation counts here, because `earlier` may have superseded a write that has only that one.
  if (isDeleted(earlier, earlier.content.lastCreatedAt, later)) return true;
  return later.content !== undefined && includesContent(later.content, earlier.content);
}

const isDeleted = (known: Deletes, createdAt: RecordTime, deletes: Deletes): boolean =>
  known.deletedAt < deletes.deletedAt && createdAt <= deletes.deletedUpTo;

function includesContent(later: RecordContent, earlier: RecordContent): boolean {
  if (later.lastCreatedAt < earlier.lastCreatedAt) return false;
  if (later.forgottenUpTo < earlier.forgottenUpTo) return false;
  if (isNewer(earlier.expiry, later.expiry) || isNewer(earlier.tags, later.tags)) return false;
  const isNewerInEarlier = (name: string): boolean => isNewer(getField(earlier, name), getField(later, name));
  return !earlier.fields.keys().some(isNewerInEarlier) && !later.fields.keys().some(isNewerInEarlier);
}

/** Returns the state that readers see. It includes each of `states`. */
export function mergeStates(states: readonly RecordState[]): RecordState {
  const deletes = states.reduce(mergeDeletes, NO_RECORD);
  let { deletedUpTo } = deletes;
  const surviving: RecordContent[] = [];
  for (const state of states) {
    const { content } = state;
    if (!content) continue;
    // The first creation counts here, so that no field of a deleted record survives.
    const isGone = isDeleted(state, content.createdAt, deletes);
    if (isGone) deletedUpTo = maxTime(deletedUpTo, content.lastCreatedAt);
    else surviving.push(content);
  }
  surviving.sort((a, b) => Number(a.createdAt > b.createdAt) - Number(a.createdAt < b.createdAt));
  return surviving.reduce(addContent, { deletedAt: deletes.deletedAt, deletedUpTo });
}

const mergeDeletes = (a: Deletes, b: Deletes): Deletes => ({
  deletedAt: maxTime(a.deletedAt, b.deletedAt),
  deletedUpTo: maxTime(a.deletedUpTo, b.deletedUpTo),
});

/** Returns a tombstone that includes `state`. It also deletes every other record that was created up to `time`. */
export function deleteState(state: RecordState, time: RecordTime): RecordState {
  const deletedAt = maxTime(time, state.content?.lastCreatedAt ?? NEVER);
  return mergeDeletes(state, { deletedAt, deletedUpTo: deletedAt });
}

function addContent(state: RecordState, next: RecordContent): RecordState {
  const { content } = state;
  if (!content) return { ...state, content: next };
  if (hasExpiredBefore(content, next.createdAt)) return { ...deleteState(state, NEVER), content: next };
  return { ...state, content: mergeContents(content, next) };
}

function hasExpiredBefore({ expiry, lastCreatedAt }: RecordContent, time: RecordTime): boolean {
  if (expiry.text === null || time <= lastCreatedAt) return false;
  return Number(expiry.text) <= getTimeMillis(time);
}

/** @param b was not created before `a` */
function mergeContents(a: RecordContent, b: RecordContent): RecordContent {
  const fields = new Map<string, Register>();
  for (const [name, register] of a.fields) fields.set(name, pickNewer(register, getField(b, name)));
  for (const [name, register] of b.fields) {
    if (!a.fields.has(name)) fields.set(name, pickNewer(getField(a, name), register));
  }
  return {
    createdAt: a.createdAt,
    lastCreatedAt: maxTime(a.lastCreatedAt, b.lastCreatedAt),
    forgottenUpTo: maxTime(a.forgottenUpTo, b.forgottenUpTo),
    fields,
    expiry: pickNewer(a.expiry, b.expiry),
    tags: pickNewer(a.tags, b.tags),
  };
}
