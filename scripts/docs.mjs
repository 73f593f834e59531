// npm run docs: serves the documentation site. npm run docs -- build: builds it, and fails on a dead link.
// VitePress has its own lock file in docs/.vitepress, so that `npm start` and `npm test` do not install it.
import { statSync } from 'node:fs';
import { installDependencies, runOrExit } from './setup.mjs';

const SITE = 'docs/.vitepress';
const modifiedAt = (path) =>
  statSync(new URL(`../${SITE}/${path}`, import.meta.url), { throwIfNoEntry: false })?.mtimeMs ?? 0;

if (modifiedAt('node_modules/.package-lock.json') < modifiedAt('package-lock.json')) {
  installDependencies(SITE);
}
const args = process.argv.slice(2);
const command = args[0]?.startsWith('-') === false ? args.shift() : 'dev';
const vitepress = `${SITE}/node_modules/vitepress/bin/vitepress.js`;
runOrExit('VitePress', process.execPath, [vitepress, command, 'docs', ...args], { stdio: 'inherit' });
