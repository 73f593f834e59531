// npm run chat, shops and todo: installs and builds if needed, then starts the named example.
import { installAndBuild } from './setup.ts';

installAndBuild();
await import(`../examples/${String(process.argv[2])}/start.mjs`);
