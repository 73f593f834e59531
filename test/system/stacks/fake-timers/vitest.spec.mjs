import { test, vi } from 'vitest';
import { defineCases } from './cases.cjs';

const timers = {
  fake: () => vi.useFakeTimers(),
  advance: (ms) => vi.advanceTimersByTime(ms),
  restore: () => vi.useRealTimers(),
};

// Rumeur loads under fake timers, as when a setup file enables them.
timers.fake();
const { Peer } = await import('rumeur');
const { connect } = await import('rumeur/client');
const { RateLimiter } = await import('rumeur/rate-limit');

defineCases({ test, timers, Peer, connect, RateLimiter });
