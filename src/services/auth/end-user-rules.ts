/**
 * What a JWT may do, whatever its grants. It belongs to an end user, who may be hostile and may have many
 * accounts. The column `allowsJwt` of the operation table selects its operations.
 */
import { isDeepStrictEqual } from 'node:util';
import { MAX_LIST } from '../../contract/limits.ts';
import type { Options } from '../../contract/shared-options.ts';
import { RumeurError } from '../../model/base/errors.ts';
import { findCallerGroup } from '../../model/base/fair-share.ts';
import type { Cell } from '../../model/cell.ts';
import { checkPrecondition, type PutOp } from '../../model/write-op.ts';
import { findTraits } from '../../contract/operations/operation-table.ts';

/** The `FairShare` group of all subjects. */
export const SUBJECT_GROUP = 'jwt';

export const isSubject = (callerId = ''): boolean => findCallerGroup(callerId) === SUBJECT_GROUP;

/** These options belong to cache invalidation, whose tables the backend needs. */
const FORBIDDEN_OPTIONS = ['tags', 'lease'] as const;
/** A call keeps its place among the pending requests of all subjects, even after its client has left. */
const MAX_SUBJECT_TIMEOUT_MS = 30_000;

export const forbidForJwt = (feature: string): RumeurError =>
  new RumeurError('FORBIDDEN', `a JWT cannot use ${feature}`, {
    hint: 'make this call in your backend, with a token from `rumeur <its config> token create`',
  });

/** A change with a condition may repeat the tags of the value that it replaces. `checkKeptTags` verifies that. */
function addsTags(change: unknown): boolean {
  const { tags, ifVersion } = (change ?? {}) as Options;
  return tags !== undefined && (typeof ifVersion !== 'string' || ifVersion === '*');
}

/**
 * Checks that a write has exactly the tags of the version that it replaces.
 * @param visible the current values of its key
 * @throws `PRECONDITION_FAILED`, `FORBIDDEN`
 */
export function checkKeptTags(op: PutOp, visible: Cell): void {
  checkPrecondition(visible, op);
  const storedTags = visible.at(-1)?.meta?.tags ?? [];
  if (!isDeepStrictEqual([...(op.tags ?? [])], [...storedTags])) throw forbidForJwt('new tags');
}

const hasSeveralWildcards = (pattern: unknown): boolean =>
  typeof pattern === 'string' && pattern.indexOf('*') !== pattern.lastIndexOf('*');

/** @param firstArgument not validated yet */
export function findEndUserRefusal(
  name: string,
  firstArgument: unknown,
  options: Options,
): RumeurError | undefined {
  if (!findTraits(name)?.allowsJwt) return forbidForJwt(`the operation "${name}"`);
  const option = FORBIDDEN_OPTIONS.find((candidate) => options[candidate] !== undefined);
  if (option) return forbidForJwt(`the option "${option}"`);
  if (Array.isArray(firstArgument) && firstArgument.some(addsTags)) return forbidForJwt('the option "tags"');
  // The peer matches every message against every pattern, and only a second `*` makes it search the topic.
  if (name === 'subscribe' && hasSeveralWildcards(firstArgument)) {
    return forbidForJwt('a pattern with more than one "*"');
  }
  return undefined;
}

/** Returns the number of keys or set members in the arguments, which are not validated yet. */
export function countItems(name: string, [first, second]: readonly unknown[]): number {
  const effect = findTraits(name)?.effect;
  const list = effect === 'addMembers' || effect === 'removeMembers' ? second : first;
  if (!Array.isArray(list) || list.length === 0) return 1;
  return Math.min(list.length, MAX_LIST);
}

export function limitTimeout(options: Options): Options {
  const { timeoutMs = 0 } = options;
  return timeoutMs > MAX_SUBJECT_TIMEOUT_MS ? { ...options, timeoutMs: MAX_SUBJECT_TIMEOUT_MS } : options;
}
