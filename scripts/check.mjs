// npm run check: checks types, lint rules, formatting and unused code in parallel.
// npm run check -- <name>... [options]: runs only these checks, and passes the options to them.
// npm run check -- --fix: repairs what Prettier and ESLint can repair.
import { spawn } from 'node:child_process';
import { createRequire } from 'node:module';

const { resolve } = createRequire(import.meta.url);
// The native compiler takes a fifth of the time. TypeScript 6 stays for the tools that use its API.
const TSC = resolve('typescript-7/package.json').replace('package.json', 'bin/tsc');
// The typed rules need about 4 GB, and spend minutes in garbage collection near the default heap limit.
const ESLINT = [
  '--max-old-space-size=8192',
  '--max-semi-space-size=64',
  resolve('eslint/package.json').replace('package.json', 'bin/eslint.js'),
];
const KNIP = 'node_modules/knip/bin/knip.js';
const PRETTIER = [resolve('prettier/bin/prettier.cjs'), '--log-level', 'warn'];
const CHECKS = [
  ['types', TSC, '-p', '.'],
  ['types', TSC, '-p', 'console'],
  ['types', TSC, '-p', 'examples'],
  ['lint', ...ESLINT, '.'],
  ['format', ...PRETTIER, '--check', '.'],
  ['unused', KNIP],
  // This check queries the registry unless `--local` is set, so it does not run by default.
  ['supply-chain', 'scripts/supply-chain/main.ts'],
];

/** @returns {Promise<number>} the exit code */
const run = ([name, ...argv]) =>
  new Promise((done) => {
    const child = spawn(process.execPath, argv, { stdio: 'inherit' });
    child.once('error', (error) => {
      process.stderr.write(`${name}: ${error.message}\n`);
      done(1);
    });
    child.once('exit', (code) => {
      if (code !== 0) process.stderr.write(`${name}: failed\n`);
      done(code ?? 1);
    });
  });

const args = process.argv.slice(2);
if (args.join() === '--fix') {
  const lintCode = await run(['lint', ...ESLINT, '--fix', '.']);
  const formatCode = await run(['format', ...PRETTIER, '--write', '.']);
  process.exit(Math.max(lintCode, formatCode));
}

const options = args.filter((word) => word.startsWith('-'));
const names =
  args.length === 0 ? ['types', 'lint', 'format', 'unused'] : args.filter((word) => !options.includes(word));
if (names.length === 0 || !names.every((wanted) => CHECKS.some(([name]) => name === wanted))) {
  console.error('usage: npm run check -- [--fix | types | lint | format | unused | supply-chain [--local]]');
  process.exit(2);
}
const selected = CHECKS.filter(([name]) => names.includes(name));
const exitCodes = await Promise.all(selected.map((check) => run([...check, ...options])));
process.exit(Math.max(...exitCodes));
