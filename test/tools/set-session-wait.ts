import { afterEach, beforeEach } from '@jest/globals';
import { SessionWaiters } from '../../src/services/sessions/session-waiters.ts';

/**
 * Sets how long the peers of this process wait for a session, in each test of the current file or block. It keeps
 * a test that expects `SESSION_BEHIND` short, because an embedded read has no option `timeoutMs`.
 */
export function setSessionWait(waitMs: number): void {
  const { prototype } = SessionWaiters;
  const run = Reflect.get(prototype, 'run');
  beforeEach(() => {
    prototype.run = function (this: SessionWaiters, call, request, action) {
      return run.bind(this)(call, { ...request, waitMs }, action);
    };
  });
  afterEach(() => {
    prototype.run = run;
  });
}
