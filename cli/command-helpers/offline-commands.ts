/** The commands that work on the data directory of a stopped peer. They share one chunk. */
export { command as compact } from '../commands/compact.ts';
export { command as reset } from '../commands/reset.ts';
