import { ModernFakeTimers } from '@jest/fake-timers';
import { ModuleMocker } from 'jest-mock';

const MOCK_METHODS = ['fn', 'replaceProperty', 'restoreAllMocks', 'spyOn'];
const TIMER_METHODS = [
  'advanceTimersByTime',
  'advanceTimersByTimeAsync',
  'advanceTimersToNextTimer',
  'getTimerCount',
  'runAllTimers',
  'setSystemTime',
  'useFakeTimers',
  'useRealTimers',
];
/** jest-circus reads the timeout of a file from this global. */
export const TEST_TIMEOUT = Symbol.for('TEST_TIMEOUT_SYMBOL');

const bindMethods = (owner, names) =>
  Object.fromEntries(names.map((name) => [name, owner[name].bind(owner)]));

/** Returns the part of the object `jest` that the tests use, for the real globals. */
export function createJestObject(config) {
  return {
    ...bindMethods(new ModuleMocker(globalThis), MOCK_METHODS),
    ...bindMethods(new ModernFakeTimers({ config, global: globalThis }), TIMER_METHODS),
    setTimeout(milliseconds) {
      globalThis[TEST_TIMEOUT] = milliseconds;
    },
  };
}
