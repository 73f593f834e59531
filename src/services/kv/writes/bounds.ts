/** The options `min`, `max` and `clamp` of an increment. */
import type { BoundOptions } from '../../../contract/types/options.ts';
import { invalidArgument } from '../../../model/base/errors.ts';
import type { Bounds } from '../../../model/write-op.ts';
import type { Engine } from '../../../runtime/engine.ts';

/** @throws `ARGUMENT_INVALID` */
export function parseBounds({ min, max, clamp }: BoundOptions): Bounds {
  if (min === undefined && max === undefined) return {};
  if (min !== undefined && max !== undefined && min > max) {
    throw invalidArgument(`min is ${min}, which is greater than max, ${max}`, 'swap them, or omit one');
  }
  return {
    ...(min !== undefined && { min }),
    ...(max !== undefined && { max }),
    ...(!clamp && { refuses: true }),
  };
}

/** @throws `INVALID_STATE` if a peer of the cluster would ignore these bounds, or clamp instead of refusing */
export function requireBoundSupport({ inspector }: Engine, { max, refuses }: Bounds): void {
  if (max !== undefined) inspector.requireUpgradedCluster('an increment with "max"');
  if (refuses) inspector.requireUpgradedCluster('an increment with "min" and without "clamp"');
}
