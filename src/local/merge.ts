/**
 * The one rule for conflicts: a write never replaces a value or a top-level field that its author had not seen.
 * This is a three-way merge, as in version control. It does no I/O.
 */
import { RumeurError } from '../client/connect-browser.ts';
import { copyJson, getField, isEqual, isRecord } from './json.ts';
import { type Change, WHOLE } from './records.ts';
import { CONFLICT, type Conflict, type Resolve } from './types.ts';

export const acceptIfEqual: Resolve = ({ mine, theirs }) => (isEqual(mine, theirs) ? mine : CONFLICT);

interface Versions {
  readonly base: unknown;
  readonly mine: unknown;
  readonly theirs: unknown;
}

/**
 * Applies a change to the current value of its key. `undefined` means absent.
 * @returns the new value, or `CONFLICT`
 * @throws `ARGUMENT_INVALID` if `resolve` throws, or returns something that is not JSON
 */
export function merge(change: Change, theirs: unknown, resolve: Resolve): unknown {
  const { key, base, value: mine, unseen = [] } = change;
  const hasSeen = (field: string | undefined, versions: Versions): boolean => {
    if (!isEqual(versions.base, versions.theirs)) return false;
    // An absent value has nothing that a write could replace.
    if (versions.theirs === undefined) return true;
    return field === undefined ? unseen.length === 0 : !unseen.includes(field);
  };
  const mergeValue = (field: string | undefined, versions: Versions): unknown => {
    if (hasSeen(field, versions)) return versions.mine;
    if (isEqual(versions.base, versions.mine)) return versions.theirs;
    return callResolve(resolve, { key, field, ...versions } as Conflict);
  };
  if (hasSeen(undefined, { base, mine, theirs })) return mine;
  if (isEqual(base, mine)) return theirs;
  if (mine === undefined && theirs === undefined) return undefined;
  // An edit never brings back a deleted key, and a delete never removes an unseen edit.
  if (mine === undefined || theirs === undefined) return CONFLICT;
  if (!isRecord(base) || !isRecord(mine) || !isRecord(theirs) || unseen.includes(WHOLE)) {
    return mergeValue(undefined, { base, mine, theirs });
  }

  const fields: [string, unknown][] = [];
  for (const name of Object.keys({ ...base, ...theirs, ...mine })) {
    const versions = {
      base: getField(base, name),
      mine: getField(mine, name),
      theirs: getField(theirs, name),
    };
    const value = mergeValue(name, versions);
    if (value === CONFLICT) return CONFLICT;
    if (value !== undefined) fields.push([name, value]);
  }
  return Object.fromEntries(fields);
}

function callResolve(resolve: Resolve, conflict: Conflict): unknown {
  try {
    const result = resolve(conflict);
    const removesField = result === undefined && conflict.field !== undefined;
    return result === CONFLICT || removesField ? result : copyJson(result);
  } catch (cause) {
    throw new RumeurError(
      'ARGUMENT_INVALID',
      `resolve failed for the key "${conflict.key}": ${String(cause)}`,
      {
        hint: 'make resolve return a JSON value or CONFLICT. The pending writes wait until it does',
        cause,
      },
    );
  }
}
