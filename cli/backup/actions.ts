/** The actions of `backup`. They share one chunk, which the other basic commands do not load. */
export { createBackup } from './create.js';
export { printBackups } from './print-backups.js';
export { verifySource } from './verify.js';
