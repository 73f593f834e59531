/** The parts of `doctor` that its help does not need. They share one chunk. */
export { diagnose } from './diagnose.ts';
export { gatherFacts } from './gather-facts.ts';
