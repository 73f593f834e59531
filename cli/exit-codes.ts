import {
  ERROR_STATUSES,
  type ErrorCode,
  EXIT_NOT_FOUND,
  EXIT_REFUSED,
  EXIT_TIMED_OUT,
  EXIT_UNREACHABLE,
  EXIT_USAGE,
} from '../src/model/base/error-table.ts';

/** Process exit codes. They are part of the public contract. */
export const EXIT = {
  done: 0,
  notFound: EXIT_NOT_FOUND,
  usage: EXIT_USAGE,
  unreachable: EXIT_UNREACHABLE,
  refused: EXIT_REFUSED,
  timedOut: EXIT_TIMED_OUT,
} as const;

/** A custom sink can throw a code that the table does not have. */
export const getExitCode = (code: ErrorCode): number =>
  code in ERROR_STATUSES ? ERROR_STATUSES[code].exitCode : EXIT.refused;
