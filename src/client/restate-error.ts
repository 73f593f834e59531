/* eslint-disable rumeur/no-error-text -- It only rewords errors, and a peer states the options only in its hint. */
/**
 * A peer describes a wrong call in the terms of its operation, and lists the options of the protocol. The caller of
 * the library knows only its methods and their options.
 */
import { RumeurError } from '../model/base/errors.ts';

/**
 * Wire protocol options that library users must not set, either because they change the shape of a result, or
 * because the facade sets them itself.
 */
export const RESERVED_OPTIONS: ReadonlySet<string> = new Set([
  'raw',
  'siblings',
  'conflicts',
  'maxValueBytes',
  'id',
  'waitedMs',
  'restores',
  'purpose',
  'base',
  'session',
]);

/** A method that runs an operation of another name. */
export interface Method {
  /** Such as `siblings(key, options?)`. */
  readonly usage: string;
  /** Default: those of the operation. */
  readonly options?: readonly string[];
}

/** The forms of `createUsageError` and `checkOption`. */
const USAGE = /^expected \w+\(.*?\)(?=, but )/;
const OPTION_LIST = /^(?:did you mean (?<nearest>\w+)\? )?valid options: (?<list>.*)$/;

/** Only `getOrSet` has a use for a lease. */
const isPublic = (name: string): boolean => !RESERVED_OPTIONS.has(name) && name !== 'lease';

/** Returns any other error unchanged. */
export function restateError<E>(error: E, method?: Method): E | RumeurError {
  if (!(error instanceof RumeurError) || error.code !== 'ARGUMENT_INVALID') return error;
  const message = method ? error.message.replace(USAGE, `expected ${method.usage}`) : error.message;
  const hint = error.hint && restateHint(error.hint, method);
  if (message === error.message && hint === error.hint) return error;
  return new RumeurError(error.code, message, { hint, details: error.details });
}

function restateHint(hint: string, method: Method | undefined): string {
  const { nearest = '', list } = OPTION_LIST.exec(hint)?.groups ?? {};
  if (list === undefined) return hint;
  const names = method?.options ?? list.split(', ').filter(isPublic);
  if (names.length === 0) return 'remove the option';
  const suggestion = names.includes(nearest) ? `did you mean ${nearest}? ` : '';
  return `${suggestion}valid options: ${names.join(', ')}`;
}

/** Returns a handler for `catch`. */
export const rethrowFor =
  (method: Method) =>
  (error: unknown): never => {
    throw restateError(error, method);
  };
