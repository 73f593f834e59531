/** Blocks the event loop as a long computation does, but without using a core. A peer process preloads this module. */
import { BLOCK_SIGNAL, STALL_MS } from './stall-process.ts';

const neverNotified = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
process.on(BLOCK_SIGNAL, () => Atomics.wait(neverNotified, 0, 0, STALL_MS));
