/** The parts of `start` that neither its help nor a config error needs. They share one chunk. */
export { Peer } from '../../src/index.js';
export { createLogger, setFixFormat } from '../../src/runtime/logger.js';
export { leaveRoomForBuffers } from '../heap-growth.js';
