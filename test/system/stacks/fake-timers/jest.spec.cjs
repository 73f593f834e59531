const globals = require('@jest/globals');

const timers = {
  fake: ({ usesNetwork }) => globals.jest.useFakeTimers({ doNotFake: usesNetwork ? ['nextTick'] : [] }),
  advance: (ms) => globals.jest.advanceTimersByTime(ms),
  restore: () => globals.jest.useRealTimers(),
};

// Rumeur loads under fake timers, as with the setting `fakeTimers.enableGlobally`.
timers.fake({ usesNetwork: true });
const { Peer } = require('rumeur');
const { connect } = require('rumeur/client');
const { RateLimiter } = require('rumeur/rate-limit');

require('./cases.cjs').defineCases({ test: globals.test, timers, Peer, connect, RateLimiter });
