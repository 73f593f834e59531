/** The parts of `start` that neither its help nor a config error needs. They share one chunk. */
export { Peer } from '../../src/index.ts';
export { createLogger, setFixFormat } from '../../src/runtime/logger.ts';
export { leaveRoomForBuffers } from '../heap-growth.ts';
