/* Applies a patch to the stored text of a record. It scans the object only up to the last field that changes. */
import { findClosingQuote } from '../base/json-text.ts';
import { type StoredRecord, trimTimes } from './record-codec.ts';
import { expandTime, findTimeAfter, maxTime, NEVER, type RecordTime, shortenTime } from './record-time.ts';

/** The JSON text of each field, or `null` to remove it, by name as JSON text. */
export type Changes = ReadonlyMap<string, string | null>;

/** A property that changes. `start` and `end` are offsets in the text of the object. */
interface Target {
  readonly name: string;
  readonly position: number;
  readonly start: number;
  readonly end: number;
}

const QUOTE = 0x22;
const COMMA = 0x2c;
const OPENING_BRACKET = 0x5b;
const CLOSING_BRACKET = 0x5d;
const OPENING_BRACE = 0x7b;
const CLOSING_BRACE = 0x7d;

export function patchRecord(record: StoredRecord, changes: Changes, now: RecordTime): StoredRecord {
  const { json } = record;
  const { targets, scanned } = findTargets(json, changes);
  const { unchanged, replaced } = cutTimes(record.fieldTimes, targets, scanned);
  const time = findTimeAfter(findLatestTime(record, changes, replaced), now);
  const newTime = `${shortenTime(time, record.createdAt)},`;
  let properties = '';
  let times = '';
  let copiedUpTo = 1;
  for (const [i, { name, start, end }] of targets.entries()) {
    const text = changes.get(name);
    properties = append(properties, json.slice(copiedUpTo, start - 1));
    times += unchanged[i] as string;
    copiedUpTo = end + 1;
    if (text === null) continue;
    properties = append(properties, `${name}:${text}`);
    times += newTime;
  }
  properties = append(properties, json.slice(copiedUpTo, -1));
  times += unchanged.at(-1) as string;
  for (const [name, text] of listAdditions(changes, targets)) {
    properties = append(properties, `${name}:${text}`);
    times += newTime;
  }
  return {
    ...record,
    json: `{${properties}}`,
    fieldTimes: trimTimes(times),
    removals: updateRemovals(record.removals, changes, time),
  };
}

/**
 * Returns the times of the targets, and the runs of times around them. Each time in a run ends with a comma, and the
 * last run reaches at least up to the last scanned property.
 */
function cutTimes(
  fieldTimes: string,
  targets: readonly Target[],
  scanned: number,
): { unchanged: string[]; replaced: string[] } {
  const times = fieldTimes === '' ? '' : `${fieldTimes},`;
  const unchanged: string[] = [];
  const replaced: string[] = [];
  let offset = 0;
  let next = 0;
  const takeUpTo = (position: number): string => {
    const start = offset;
    for (; next < position && offset < times.length; next++) offset = times.indexOf(',', offset) + 1;
    const omitted = ','.repeat(position - next);
    next = position;
    return times.slice(start, offset) + omitted;
  };
  for (const { position } of targets) {
    unchanged.push(takeUpTo(position));
    replaced.push(takeUpTo(position + 1).slice(0, -1));
  }
  unchanged.push(takeUpTo(scanned) + times.slice(offset));
  return { unchanged, replaced };
}

function append(properties: string, more: string): string {
  if (properties === '' || more === '') return properties + more;
  return `${properties},${more}`;
}

/** `scanned` counts the properties that the search has passed. They are all of them if a field is not in the object. */
function findTargets(json: string, changes: Changes): { targets: Target[]; scanned: number } {
  // Copying and hashing every name would cost more than the whole scan.
  const endings = new Set<number>();
  for (const name of changes.keys()) endings.add(readEnding(name, name.length));
  const targets: Target[] = [];
  let scanned = 0;
  let start = 1;
  while (start < json.length - 1 && targets.length < changes.size) {
    const nameEnd = findClosingQuote(json, start) + 1;
    const end = findValueEnd(json, nameEnd);
    const name = endings.has(readEnding(json, nameEnd)) ? json.slice(start, nameEnd) : undefined;
    if (name !== undefined && changes.has(name)) targets.push({ name, position: scanned, start, end });
    scanned++;
    start = end + 1;
  }
  return { targets, scanned };
}

/** Returns the code of the character before the closing quote of a name. */
const readEnding = (json: string, nameEnd: number): number => json.charCodeAt(nameEnd - 2);

/** Returns the offset of the comma or the brace that follows a value. */
function findValueEnd(json: string, from: number): number {
  let depth = 0;
  for (let i = from; i < json.length; i++) {
    const code = json.charCodeAt(i);
    if (code === QUOTE) i = findClosingQuote(json, i);
    else if (code === OPENING_BRACE || code === OPENING_BRACKET) depth++;
    else if (code === CLOSING_BRACE || code === CLOSING_BRACKET) depth--;
    if (depth < 0 || (depth === 0 && code === COMMA)) return i;
  }
  return json.length;
}

function findLatestTime(
  { createdAt, forgottenUpTo, removals }: StoredRecord,
  changes: Changes,
  replaced: readonly string[],
): RecordTime {
  let latest = forgottenUpTo;
  for (const short of replaced) latest = maxTime(latest, expandTime(short, createdAt));
  if (removals.size === 0) return latest;
  for (const name of changes.keys()) latest = maxTime(latest, removals.get(name) ?? NEVER);
  return latest;
}

function listAdditions(changes: Changes, targets: readonly Target[]): [string, string | null][] {
  if (targets.length === changes.size) return [];
  const existing = new Set(targets.map(({ name }) => name));
  return [...changes].filter(([name, text]) => text !== null && !existing.has(name));
}

function updateRemovals(
  before: StoredRecord['removals'],
  changes: Changes,
  time: RecordTime,
): StoredRecord['removals'] {
  let after: Map<string, RecordTime> | undefined;
  for (const [name, text] of changes) {
    if (text !== null && !before.has(name)) continue;
    after ??= new Map(before);
    if (text === null) after.set(name, time);
    else after.delete(name);
  }
  return after ?? before;
}
