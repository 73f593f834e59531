import type { Handler } from '../operations/operation.js';
import { readAt } from './read-at.js';

/** A read that heeds the option `at`. */
export const reading =
  (run: Handler): Handler =>
  (caller, args, options) =>
    readAt(caller.service, options, () => run(caller, args, options));
