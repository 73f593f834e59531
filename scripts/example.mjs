// npm run chat and npm run todo: installs and builds if needed, then starts the named example.
import { installAndBundle } from './setup.mjs';

const name = process.argv[2];
// The chat uses Express, which is not among the basic packages.
installAndBundle({ needsAllPackages: name === 'chat' });
await import(`../examples/${name}/start.mjs`);
