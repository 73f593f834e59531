#!/usr/bin/env node
// Launcher. The commands are in cli/, and the build bundles them into dist/lib/cli.js.
// Node.js 12 must reach the version check, so this file uses no newer syntax, such as top-level `await`.
import { existsSync } from 'node:fs';
import modules from 'node:module';
import { fileURLToPath } from 'node:url';

const [major, minor] = process.versions.node.split('.').map(Number);
// Bun and Deno report the version of Node.js that they imitate.
const isNode = !('bun' in process.versions) && !('deno' in process.versions);
if (isNode && (major < 26 || (major === 26 && minor < 7))) {
  console.error(
    `Rumeur needs Node.js 26.7 or later, but this is ${process.version}: install a newer one from https://nodejs.org.`,
  );
  process.exit(1);
}

const locate = (path) => fileURLToPath(new URL(path, import.meta.url));

async function launch() {
  // Node.js runs what it finds in the cache. Its default folder is in the temporary directory, where another user
  // could create it first. A user who can write to this folder can also change the code beside it.
  modules.enableCompileCache(locate('dist/.compile-cache'));
  // Only a clone has the scripts.
  if (existsSync(locate('scripts/setup.ts'))) {
    const { prepareCommand } = await import('./scripts/setup.ts');
    prepareCommand();
  }
  const { main } = await import('./dist/lib/cli.js');
  // A command that never finishes must not report success when the event loop becomes empty.
  process.exitCode = 1;
  await main(process.argv.slice(2));
  process.exitCode = 0;
}

launch();
