/**
 * The published library keeps running under the fake timers of an application's tests: see
 * scripts/real-timers.mjs. This module names the two cases in which it cannot, so that a test fails with a remedy.
 */
import type { Socket } from 'socket.io';
import { RumeurError } from '../model/base/errors.js';

/** How long a test may take to run the callbacks of a fake `process.nextTick`. */
const MAX_TICK_DELAY_MS = 1000;

function isFake(timer: { name: string }): boolean {
  // Jest, Vitest and Sinon give each fake function a `clock` property.
  if ('clock' in timer) return true;
  // The fakes of `node:test` are bound private methods, which shows in their names.
  return timer.name.startsWith('bound #');
}

/** @throws RumeurError `INVALID_STATE` if the library found only fake timers when it was loaded */
export function requireRealTimers(): void {
  if (!isFake(setTimeout) && !isFake(setImmediate)) return;
  throw new RumeurError('INVALID_STATE', 'Rumeur was imported while timers were fake, so a peer cannot run', {
    hint: 'import rumeur first, and fake the timers in a test or in beforeEach',
  });
}

/**
 * Socket.IO handles each packet in `process.nextTick`, which Jest fakes by default. No error could reach the
 * other side then, so this function throws an uncaught one, which Jest reports.
 */
export function failOnStalledPackets(connection: Socket['conn']): void {
  connection.on('data', () => {
    const { nextTick } = process as { nextTick: object };
    if (!('clock' in nextTick)) return;
    const timer = setTimeout(() => {
      if (connection.readyState !== 'open') return;
      // The remedy is in the message, because Jest does not print a hint.
      const remedy = "call jest.useFakeTimers({ doNotFake: ['nextTick'] })";
      throw new RumeurError(
        'INVALID_STATE',
        `a fake process.nextTick blocks the connections of Rumeur: ${remedy}`,
      );
    }, MAX_TICK_DELAY_MS).unref();
    process.nextTick(() => clearTimeout(timer));
  });
}
