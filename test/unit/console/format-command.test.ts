import { expect, test } from '@jest/globals';
import { formatCommand } from '../../../console/base/format-command.ts';

test.each([
  ['rumeur <config> verify', 'node cli.js', '', 'node cli.js <config> verify'],
  ['rumeur <config> verify', 'npx rumeur', 'npx rumeur host1 console', 'npx rumeur host1 verify'],
  [
    'rumeur <its config> verify',
    'node cli.js',
    'node cli.js host1 console',
    'node cli.js <its config> verify',
  ],
  ['rumeur <config> verify', '', '', 'rumeur <config> verify'],
  ['node --cpu-prof', 'node cli.js', '', 'node --cpu-prof'],
])('%s with the program "%s" and the login command "%s"', (command, program, login, expected) => {
  expect(formatCommand(command, program, login)).toBe(expected);
});
