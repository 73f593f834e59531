/** The actions of `backup`. They share one chunk, which the other basic commands do not load. */
export { createBackup } from './create.ts';
export { printBackups } from './print-backups.ts';
export { verifySource } from './verify.ts';
