import { type ErrorCode, RumeurError } from '../../model/base/errors.js';

export const hasCode = (error: unknown, code: ErrorCode): boolean =>
  error instanceof RumeurError && error.code === code;
