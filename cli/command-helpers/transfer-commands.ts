/** The commands that move many keys between a file and a peer. They share one chunk. */
export { command as export } from '../commands/export.ts';
export { command as import } from '../commands/import.ts';
export { command as restore } from '../commands/restore.ts';
