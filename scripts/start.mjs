// npm start [-- <arguments>]: installs and bundles if needed, then runs `rumeur demo <arguments>`.
// npm start -- <config>...: short for `rumeur demo --config <config>...`.
import { fileURLToPath } from 'node:url';
import './check-node.mjs';

async function start(words) {
  // With a static import, an old Node.js would report a syntax error before the version check.
  const { installAndBundle } = await import('./setup.mjs');
  // The data of the recovery scenario is a large development dependency.
  installAndBundle({ needsAllPackages: words.some((word) => word.endsWith('recovery')) });

  const args = /^(-|\d*$)/.test(words[0] || '') ? words : words.map((config) => `--config=${config}`);
  // The CLI prints argv[1] as the program name in its hints.
  process.argv.splice(1, Infinity, fileURLToPath(new URL('../cli.js', import.meta.url)), 'demo', ...args);
  await import('../cli.js');
}

start(process.argv.slice(2));
