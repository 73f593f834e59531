/**
 * Argument checks for the operations that delete many keys: `clear`, `invalidate` and `prune`.
 *
 * An unset shell variable expands to an empty string, and an empty prefix selects every key. These operations
 * therefore reject an empty selector unless the caller also passes `all`.
 */
import type { BulkDeleteOptions } from '../../../contract/types/options.ts';
import { invalidArgument } from '../../../model/base/errors.ts';
import type { OptionalFields } from '../../../contract/shared-arguments.ts';
import type { InvalidateFilter } from '../../../model/base/wildcard-pattern.ts';
import type { Services } from '../../services.ts';
import { checkKeyPart } from '../../../contract/key-value-validation.ts';

/**
 * @throws RumeurError `ARGUMENT_INVALID` if no selector is given or a selector is empty, unless `all` is set
 */
export function checkSelectors(
  operation: 'clear' | 'invalidate' | 'prune',
  selectors: Readonly<Record<string, string | undefined>>,
  { all }: BulkDeleteOptions,
): void {
  if (all === true) return;
  const problem = findProblem(selectors);
  if (problem === undefined) return;
  throw invalidArgument(
    `${operation} deleted nothing: ${problem}`,
    'check for an unset variable. To delete every key of the bucket, pass `all: true` (--all in the CLI, ?all=true over HTTP)',
  );
}

function findProblem(selectors: Readonly<Record<string, string | undefined>>): string | undefined {
  const names = Object.keys(selectors);
  if (names.every((name) => selectors[name] === undefined)) return `it needs one of ${names.join(', ')}`;
  const empty = names.find((name) => selectors[name] === '');
  if (empty !== undefined) return `'${empty}' must not be empty`;
  // Reject a bare `*`, which a shell produces from "$PREFIX*" when PREFIX is unset.
  const { pattern = '' } = selectors;
  const hasOnlyStars = /^\*+$/.test(pattern);
  return hasOnlyStars ? 'the pattern matches every key' : undefined;
}

/**
 * Validates the options of `invalidate` and returns its filter, which has at least one selector.
 *
 * @throws RumeurError `ARGUMENT_INVALID`, `KEY_INVALID`
 */
function parseInvalidateFilter(
  options: OptionalFields<InvalidateFilter> & BulkDeleteOptions,
): InvalidateFilter {
  const { tag, prefix, pattern } = options;
  checkSelectors('invalidate', { tag, prefix, pattern }, options);
  // Limit the size of the filter, because the peer stores the filter and matches it against the keys of
  // incoming writes.
  if (prefix !== undefined) checkKeyPart(prefix, 'the prefix');
  if (pattern !== undefined) checkKeyPart(pattern, 'the pattern');
  if (!tag && !prefix && !pattern) return { prefix: '' };
  const filter: { tag?: string; prefix?: string; pattern?: string } = {};
  if (tag) filter.tag = tag;
  if (prefix) filter.prefix = prefix;
  if (pattern) filter.pattern = pattern;
  return filter;
}

/**
 * Validates the options of `invalidate` and runs it.
 *
 * @returns the number of matching values at this peer
 */
export function runInvalidate(
  services: Pick<Services, 'kv'>,
  bucket: string,
  options: OptionalFields<InvalidateFilter> & BulkDeleteOptions,
): Promise<number> {
  const filter = parseInvalidateFilter(options);
  return options.dryRun === true
    ? services.kv.countMatches(bucket, filter)
    : services.kv.invalidate(bucket, filter);
}
