import { basename, relative } from 'node:path';
import process from 'node:process';
import { quoteArgument } from '../src/model/base/quote-argument.ts';

/** The command that the user types to run this CLI, such as `node cli.js` in a clone. */
export const PROGRAM_NAME = detectProgramName(process.argv[1] ?? '');

function detectProgramName(path: string): string {
  if (basename(path, '.js') === 'cli') return `node ${quoteArgument(relative('', path))}`;
  const isLocalInstall = /node_modules[\\/]\.bin/.test(path);
  return isLocalInstall ? 'npx rumeur' : 'rumeur';
}
