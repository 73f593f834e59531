// npm run docs: serves the documentation site. npm run docs -- build: builds it, and fails on a dead link.
// VitePress has its own lock file in docs/.vitepress, so that `npm start` and `npm test` do not install it.
import { statSync } from 'node:fs';
import { runNpmCi, runOrExit } from './setup.ts';

const SITE = 'docs/.vitepress';
const modifiedAt = (path: string): number =>
  statSync(new URL(`../${SITE}/${path}`, import.meta.url), { throwIfNoEntry: false })?.mtimeMs ?? 0;

if (modifiedAt('node_modules/.package-lock.json') < modifiedAt('package-lock.json')) {
  runNpmCi(SITE);
}
const args = process.argv.slice(2);
const hasCommand = args[0]?.startsWith('-') === false;
const command = hasCommand ? args.splice(0, 1) : ['dev'];
const vitepress = `${SITE}/node_modules/vitepress/bin/vitepress.js`;
runOrExit('VitePress', process.execPath, [vitepress, ...command, 'docs', ...args], { stdio: 'inherit' });
