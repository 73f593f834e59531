const { mock, test } = require('node:test');
const { Peer } = require('rumeur');
const { connect } = require('rumeur/client');
const { RateLimiter } = require('rumeur/rate-limit');

const timers = {
  fake: () => mock.timers.enable(),
  advance: (ms) => mock.timers.tick(ms),
  restore: () => mock.timers.reset(),
};

require('./cases.cjs').defineCases({ test, timers, Peer, connect, RateLimiter });
