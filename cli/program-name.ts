import { basename, relative } from 'node:path';
import process from 'node:process';

/** The command that the user types to run this CLI, such as `node cli.js` in a clone. */
export const PROGRAM_NAME = detectProgramName(process.argv[1] ?? '');

function detectProgramName(path: string): string {
  if (basename(path) === 'cli.js') return `node ${relative('', path)}`;
  const isLocalInstall = /node_modules[\\/]\.bin/.test(path);
  return isLocalInstall ? 'npx rumeur' : 'rumeur';
}
