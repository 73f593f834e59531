// npm run chat and npm run todo: installs and builds if needed, then starts the named example.
import { installAndBuild } from './setup.mjs';

installAndBuild();
await import(`../examples/${process.argv[2]}/start.mjs`);
