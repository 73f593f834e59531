import { expect, test } from '@jest/globals';
import { getExitCode } from '../../../cli/exit-codes.ts';
import { ERROR_CODES, RumeurError } from '../../../src/model/base/errors.ts';
import { formatError, formatName } from '../../../cli/output.ts';

test('maps every error code to an exit code', () => {
  const listErrorCodes = (exit: number) => ERROR_CODES.filter((code) => getExitCode(code) === exit);
  const byExit = Object.fromEntries([0, 1, 2, 3, 4, 5].map((exit) => [exit, listErrorCodes(exit)]));
  expect(byExit).toEqual({
    0: [],
    1: ['NOT_FOUND'],
    2: ['ARGUMENT_INVALID', 'KEY_INVALID', 'VALUE_INVALID', 'BUCKET_UNKNOWN', 'CONFIG_INVALID'],
    3: ['PEER_UNREACHABLE', 'CLOSED'],
    4: expect.arrayContaining([
      'EXISTS',
      'UNSUPPORTED_BY_POLICY',
      'TOO_LARGE',
      'READ_ONLY',
      'OVERLOADED',
      'IN_USE',
    ]),
    5: ['QUORUM_NOT_REACHED', 'OUTCOME_UNKNOWN', 'TIMEOUT'],
  });
});

test('formats the message, code and hint on the first line of an error', () => {
  expect(formatError(new RumeurError('IN_USE', 'taken', { hint: 'stop it' }))).toBe(
    'rumeur: taken (IN_USE); stop it',
  );
  expect(formatError(new RumeurError('INTERNAL', 'odd'))).toBe('rumeur: odd (INTERNAL)');
  const multiLine = new RumeurError('CONFIG_INVALID', 'c.json: 2 problems\n  a\n  b', { hint: 'see' });
  expect(formatError(multiLine)).toBe('rumeur: c.json: 2 problems (CONFIG_INVALID); see\n  a\n  b');
});

test('escapes control characters in an error from a peer', () => {
  expect(formatError(new RumeurError('IN_USE', '\u001b[2J', { hint: '\r\u009b' }))).toBe(
    'rumeur: \\u001b[2J (IN_USE); \\u000d\\u009b',
  );
});

test('escapes line breaks and control characters in names', () => {
  expect(formatName('\u009b2J')).toBe('"\\u009b2J"');
  expect(formatName('city')).toBe('city');
  expect(formatName('a b "c" é')).toBe('a b "c" é');
  expect(formatName('a\nb')).toBe('"a\\nb"');
  expect(formatName('\u001b[2J')).toBe('"\\u001b[2J"');
  expect(formatName('"a"')).toBe('"\\"a\\""');
});
