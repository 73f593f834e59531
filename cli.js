#!/usr/bin/env node
// Launcher. The commands are in cli/, and the build bundles them into dist/bin/.
import { existsSync } from 'node:fs';

const exists = (path) => existsSync(new URL(path, import.meta.url));

// Only a clone has the setup script. Comparing the build with the sources would slow down every command.
const isClone = exists('scripts/setup.mjs');
if (isClone && !['node_modules', 'dist/bin/main.js', 'dist/console'].every(exists)) {
  const { installAndBuild } = await import('./scripts/setup.mjs');
  installAndBuild();
}
const { main } = await import('./dist/bin/main.js');
await main(process.argv.slice(2));
