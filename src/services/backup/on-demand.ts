/** The code that takes a backup. One dynamic import loads it all. */
export { BackupDownloads } from './backup-downloads.ts';
export { createBackup } from './create-backup.ts';
