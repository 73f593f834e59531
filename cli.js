#!/usr/bin/env node
// Launcher. The commands are in cli/, and the build bundles them into dist/bin/.
// Node.js 12 must reach the version check, so this file uses no newer syntax, such as top-level `await`.
import { existsSync } from 'node:fs';

const [major] = process.versions.node.split('.').map(Number);
if (major < 26) {
  console.error(
    `Rumeur needs Node.js 26 or later, but this is ${process.version}: install a newer one from https://nodejs.org.`,
  );
  process.exit(1);
}

const exists = (path) => existsSync(new URL(path, import.meta.url));

async function prepareClone() {
  const { BUNDLES, isCurrent } = await import('./scripts/build-stamps.mjs');
  if (!['node_modules', 'dist/bin/main.js', BUNDLES.stamp].every(exists)) {
    const { installAndBundle } = await import('./scripts/setup.mjs');
    installAndBundle();
    return;
  }
  // Checking every source file would slow a short command by 10%. Most sources affect only peers.
  const startsPeer = process.argv.includes('start') || process.argv.includes('demo');
  if (!isCurrent(BUNDLES, startsPeer ? BUNDLES.folders : ['cli', 'src/client'])) {
    // Only warn, because a build deletes files that running peers may still load.
    console.error(
      'The build is stale, because the sources have changed. To update it, run `npm run bundle`.',
    );
  }
}

async function launch() {
  // Only a clone has the setup script.
  if (exists('scripts/setup.mjs')) await prepareClone();
  const { main } = await import('./dist/bin/main.js');
  // A command that never finishes must not report success when the event loop becomes empty.
  process.exitCode = 1;
  await main(process.argv.slice(2));
  process.exitCode = 0;
}

launch();
