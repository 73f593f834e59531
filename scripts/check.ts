// npm run check: checks types, lint rules, formatting and unused code in parallel.
// npm run check -- <name>... [options]: runs only these checks, and passes the options to them.
// npm run check -- --fix: repairs what the linter and Prettier can repair.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { install, ROOT } from './setup.ts';

/** The name of a check, and the arguments of Node.js that run it. */
type Check = readonly [name: string, ...argv: string[]];

// The native compiler takes a fifth of the time. TypeScript 6 stays for the tools that use its API.
const TSC = 'node_modules/typescript-7/bin/tsc';
const OXLINT = 'node_modules/oxlint/bin/oxlint';
const PRETTIER = ['node_modules/prettier/bin/prettier.cjs', '--log-level', 'warn'];
const CHECKS: readonly Check[] = [
  ['types', TSC, '-p', '.'],
  ['types', TSC, '-p', 'console'],
  ['types', TSC, '-p', 'examples'],
  ['lint', OXLINT],
  ['format', ...PRETTIER, '--check', '.'],
  ['unused', 'node_modules/knip/bin/knip.js'],
  // This check queries the registry unless `--local` is set, so it does not run by default.
  ['supply-chain', 'scripts/supply-chain/main.ts'],
];
const DEFAULT_NAMES = ['types', 'lint', 'format', 'unused'];

/** @returns the exit code */
async function run([name, ...argv]: Check): Promise<number> {
  const child = spawn(process.execPath, argv, { cwd: ROOT, stdio: 'inherit' });
  const [code] = (await once(child, 'exit')) as [number | null];
  if (code !== 0) console.error(`${name}: failed`);
  return code ?? 1;
}

install();
const args = process.argv.slice(2);
if (args.join() === '--fix') {
  const lintCode = await run(['lint', OXLINT, '--fix']);
  const formatCode = await run(['format', ...PRETTIER, '--write', '.']);
  process.exit(Math.max(lintCode, formatCode));
}

const options = args.filter((word) => word.startsWith('-'));
const names = args.length === 0 ? DEFAULT_NAMES : args.filter((word) => !options.includes(word));
if (names.length === 0 || !names.every((wanted) => CHECKS.some(([name]) => name === wanted))) {
  console.error('usage: npm run check -- [--fix | types | lint | format | unused | supply-chain [--local]]');
  process.exit(2);
}
const selected = CHECKS.filter(([name]) => names.includes(name));
const exitCodes = await Promise.all(selected.map((check) => run([...check, ...options])));
process.exit(Math.max(...exitCodes));
