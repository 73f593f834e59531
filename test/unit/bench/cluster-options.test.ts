import { describe, expect, test } from '@jest/globals';
import { estimateMinutes, parseOptions } from '../../torture/mesh/options.js';

const getMessage = (...argv: string[]): string => {
  const options = parseOptions(argv);
  return 'text' in options ? options.text : '';
};

describe('the options of `npm run torture -- mesh`', () => {
  test('are rejected when invalid, with an error that names the option', () => {
    expect(getMessage('--peers', 'abc')).toContain('--peers takes a whole number from 4 to 50, not "abc"');
    expect(getMessage('--kill-every', '1.5')).toContain('--kill-every takes a whole number, not "1.5"');
    expect(getMessage('--peers', '1')).toContain('--peers takes a whole number from 4 to 50, not "1"');
    expect(getMessage('--storage', 'lmdb')).toContain('--storage takes disk or memory, not "lmdb"');
    expect(getMessage('--phases', 'calm,wild')).toContain('--phases: no phase is named "wild"');
  });

  test('produce an estimate of how long the run will take', () => {
    expect(getMessage('--help')).toContain('about 8 minutes');
    const options = parseOptions(['--peers', '4', '--phases', 'calm', '--calm', '40']);
    if ('text' in options) throw new Error(options.text);
    expect(estimateMinutes(options)).toBe(2);
  });
});
