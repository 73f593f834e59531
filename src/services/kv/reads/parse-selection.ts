import { parseRange } from '../../../contract/shared-arguments.ts';
import { getBucket, OPTIONS, type Options, pickOptions } from '../../../contract/shared-options.ts';
import type { CountRange } from '../../../contract/types/rows.ts';
import type { Caller } from '../../define-operation.ts';
import { requireFeature } from '../engines/bucket-engine.ts';

/** The examples of a listing or a count in the reference docs need no tag. */
export const SELECTION_OPTIONS = {
  ...pickOptions('bucket', 'prefix', 'from', 'to'),
  tag: { ...OPTIONS.tag, example: undefined },
};

/**
 * Returns the keys that the options of a listing or a count select.
 * @throws `KEY_INVALID`; `UNSUPPORTED_BY_POLICY` for a tag in a bucket whose values have none
 */
export function parseSelection({ services }: Caller<'engine'>, options: Options): CountRange {
  const range = parseRange(options);
  const { tag } = options;
  if (tag === undefined) return range;
  requireFeature(
    services.engine,
    getBucket(options),
    'metadata',
    'select the keys by prefix instead of by tag',
  );
  return { ...range, tag };
}
