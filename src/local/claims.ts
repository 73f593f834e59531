/**
 * The base of a write includes the earlier writes of its device. If one of those has had no effect, because it was
 * rejected or another writer was first with an equal value, the base only looks like the value at the peers. The
 * author has seen a *claim* of its own device, and not that value.
 */
import { getField, isEqual, isRecord } from './json.ts';
import { type Change, type Part, WHOLE } from './records.ts';

function getPart(value: unknown, part: Part): unknown {
  if (part === WHOLE) return value;
  return isRecord(value) ? getField(value, part) : undefined;
}

function listChangedParts({ base, value, unseen }: Change): Part[] {
  const hasFields = isRecord(base) && isRecord(value) && !unseen?.includes(WHOLE);
  const parts: Part[] = hasFields ? Object.keys({ ...base, ...value }) : [WHOLE];
  return parts.filter((part) => !isEqual(getPart(base, part), getPart(value, part)));
}

export class Claims {
  /** For each key, the values that the device has written without effect. */
  readonly #byKey = new Map<string, Map<Part, unknown>>();

  /** Records the outcome of a change. For a rejected one, `after` is `before`. */
  record(change: Change, before: unknown, after: unknown): void {
    const claims = this.#byKey.get(change.key) ?? new Map<Part, unknown>();
    for (const part of listChangedParts(change)) {
      const hasEffect = !isEqual(getPart(before, part), getPart(after, part));
      if (hasEffect) claims.delete(part);
      else claims.set(part, getPart(change.value, part));
    }
    if (claims.size > 0) this.#byKey.set(change.key, claims);
  }

  /** Adds the parts of the base that are claims to `unseen`. Returns the same change if there is no new one. */
  mark(change: Change): Change {
    const { key, base, unseen = [] } = change;
    const added: Part[] = [];
    for (const [part, claimed] of this.#byKey.get(key) ?? []) {
      if (!unseen.includes(part) && isEqual(getPart(base, part), claimed)) added.push(part);
    }
    return added.length === 0 ? change : { ...change, unseen: [...unseen, ...added] };
  }
}
