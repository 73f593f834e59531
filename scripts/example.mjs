// npm run chat and npm run todo: installs and builds if needed, then starts the named example.
import { installAndBundle } from './setup.mjs';

// The examples use Express, which is a development dependency.
installAndBundle({ needsAllPackages: true });
await import(`../examples/${process.argv[2]}/start.mjs`);
