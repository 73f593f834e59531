/**
 * Recognises a write that a page has built from an older copy of a value, as a form does that was open while another
 * writer changed the key. A write that names its base needs none of this.
 */
import { getField, isEqual, isRecord } from './json.ts';

type Copy = Record<string, unknown>;

const MAX_COPIES_PER_KEY = 16;

export class OlderCopies {
  /** The objects that the page has read since its last write of each key, oldest first. */
  readonly #byKey = new Map<string, Copy[]>();

  recordRead(key: string, value: unknown): void {
    if (!isRecord(value)) {
      this.#byKey.delete(key);
      return;
    }
    const copies = this.#byKey.get(key) ?? [];
    if (isEqual(copies.at(-1), value)) return;
    this.#byKey.set(key, [...copies, value].slice(-MAX_COPIES_PER_KEY));
  }

  recordWrite(key: string): void {
    this.#byKey.delete(key);
  }

  /** Returns the fields that `value` would set back to those of an older copy. */
  listRevertedFields(key: string, current: unknown, value: unknown): string[] {
    if (!isRecord(current) || !isRecord(value)) return [];
    const copies = this.#byKey.get(key) ?? [];
    return [...new Set(copies.flatMap((older) => listReverted(older, current, value)))];
  }
}

function listReverted(older: Copy, current: Copy, value: Copy): string[] {
  const agree = (a: Copy, b: Copy, name: string): boolean => isEqual(getField(a, name), getField(b, name));
  const names = Object.keys({ ...older, ...current, ...value });
  const newer = names.filter((name) => !agree(older, current, name));
  // A write that keeps a newer field comes from a newer copy.
  if (newer.some((name) => agree(value, current, name))) return [];
  // A write that only sets fields back is meant to, as when a user unticks a task.
  const editsAnother = names.some((name) => !newer.includes(name) && !agree(value, current, name));
  return editsAnother ? newer.filter((name) => agree(value, older, name)) : [];
}
