/** The parts of `doctor` that its help does not need. They share one chunk. */
export { diagnose } from './diagnose.js';
export { gatherFacts } from './gather-facts.js';
