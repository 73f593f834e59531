import type { ErrorCode } from '../../model/base/errors.ts';

/** Avoids `instanceof`, because after a hot reload the database can come from another copy of this package. */
export const hasCode = (error: unknown, code: ErrorCode): boolean =>
  (error as { code?: unknown } | null | undefined)?.code === code;
