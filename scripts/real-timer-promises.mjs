// The CommonJS bundles import this in place of node:timers/promises, whose functions fake timers also replace.
// An ES module keeps the functions that it has imported, but a CommonJS bundle looks them up on each call.
import timers from 'timers/promises';

export const { setTimeout, setImmediate, setInterval } = timers;
