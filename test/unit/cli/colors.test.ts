import { afterEach, expect, jest, test } from '@jest/globals';

const RED = '\u001b[31mtext\u001b[39m';

afterEach(() => {
  jest.restoreAllMocks();
  jest.resetModules();
});

test.each([
  { isTerminal: true, env: {}, expected: RED },
  { isTerminal: true, env: { NO_COLOR: '1', FORCE_COLOR: '1' }, expected: 'text' },
  { isTerminal: true, env: { TERM: 'dumb' }, expected: 'text' },
  { isTerminal: true, env: { TERM: 'dumb', FORCE_COLOR: '1' }, expected: RED },
  { isTerminal: false, env: { FORCE_COLOR: '1', CI: 'true' }, expected: 'text' },
])('styles text for isTerminal=$isTerminal and $env', async ({ isTerminal, env, expected }) => {
  jest.unstable_mockModule('node:tty', () => ({ isatty: () => isTerminal }));
  jest.replaceProperty(process, 'env', env);
  const { colors } = await import('../../../cli/format/colors.ts');
  expect(colors.red('text')).toBe(expected);
});
