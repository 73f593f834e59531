/* Computes the record that a local write leaves. Each change gets a time after that of what it replaces. */
import { checkFieldCount } from '../base/check-field-count.ts';
import { RumeurError } from '../base/errors.ts';
import { compactJson, describeJsonType, listProperties } from '../base/json-text.ts';
import { buildMeta } from '../entry-metadata.ts';
import type { FieldChange, PutOp } from '../write-op.ts';
import type { Changes } from './patch-record.ts';
import { type StoredRecord, toRegisterText, toStoredRecord } from './record-codec.ts';
import { getField, type RecordContent, type RecordState, type Register } from './record-state.ts';
import { findTimeAfter, maxTime, NEVER, type RecordTime } from './record-time.ts';

/** A record remembers at least this many removed fields, however old their removals are. */
export const MIN_KEPT_REMOVALS = 100;

/** @throws RumeurError `VALUE_INVALID` */
export function toChanges(key: string, fields: readonly FieldChange[]): Changes {
  const changes = new Map<string, string | null>();
  for (const [name, text] of fields) {
    // A program that copies the fields of a record one by one would change the prototype of its object.
    if (name === '__proto__') {
      throw new RumeurError('VALUE_INVALID', `cannot write '${key}': a field must not be named __proto__`, {
        hint: 'rename the field',
      });
    }
    changes.set(JSON.stringify(name), text === null ? null : compactJson(text));
  }
  return changes;
}

/** @throws RumeurError `VALUE_INVALID` */
export function parseObject(key: string, json: string): Changes {
  if (json.startsWith('{')) {
    checkFieldCount('record', json);
    return toChanges(key, listProperties(json));
  }
  throw new RumeurError(
    'VALUE_INVALID',
    `cannot set '${key}' to ${describeJsonType(json)}: a bucket with the policy "record" stores only objects`,
    { hint: 'put the value in a field, as in {"value": 42}, or use a bucket with the policy "lww"' },
  );
}

/** Returns the record after a `set`. Without content in `state`, it is a new one. */
export function setRecord(state: RecordState, op: PutOp, fields: Changes, now: RecordTime): StoredRecord {
  const before = state.content ?? createContent(findTimeAfter(state.deletedUpTo, now));
  const meta = buildMeta(op.expiresAt, op.tags);
  const time = state.content ? findTimeAfter(findLatestTime(before), now) : before.createdAt;
  const update = (register: Register, text: string | null): Register =>
    register.text === text ? register : { text, time };
  const registers = new Map<string, Register>();
  for (const [name, text] of fields) registers.set(name, update(getField(before, name), text));
  for (const [name, register] of before.fields) {
    if (!fields.has(name)) registers.set(name, update(register, null));
  }
  const expiry = update(before.expiry, toRegisterText(meta?.expiresAt));
  const tags = update(before.tags, toRegisterText(meta?.tags));
  return toStoredRecord(state, { ...before, fields: registers, expiry, tags });
}

/**
 * The lack of a TTL has a time, so that a record does not expire with one that another peer created earlier. The
 * lack of tags has none, so that it keeps the tags of that record.
 */
const createContent = (time: RecordTime): RecordContent => ({
  createdAt: time,
  lastCreatedAt: time,
  forgottenUpTo: NEVER,
  fields: new Map(),
  expiry: { text: null, time },
  tags: { text: null, time: NEVER },
});

function findLatestTime({ fields, expiry, tags, forgottenUpTo }: RecordContent): RecordTime {
  let latest = maxTime(maxTime(expiry.time, tags.time), forgottenUpTo);
  for (const { time } of fields.values()) latest = maxTime(latest, time);
  return latest;
}

export function touchRecord(
  record: StoredRecord,
  expiresAt: number | undefined,
  now: RecordTime,
): StoredRecord {
  const meta = buildMeta(expiresAt, record.meta?.tags);
  return { ...record, meta, expiryTime: findTimeAfter(record.expiryTime, now) };
}

/** Forgets the removals up to `limit`, so that a record whose field names keep changing does not grow forever. */
export function forgetOldRemovals(record: StoredRecord, limit: RecordTime): StoredRecord {
  const times = [...record.removals.values()].sort();
  const surplus = times.slice(0, -MIN_KEPT_REMOVALS);
  const forgottenUpTo = surplus.findLast((time) => time <= limit);
  if (forgottenUpTo === undefined) return record;
  const removals = new Map([...record.removals].filter(([, time]) => time > forgottenUpTo));
  return { ...record, removals, forgottenUpTo };
}
