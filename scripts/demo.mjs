// The system telling its own story: `npm run demo -- --help`. The code is in cli/demo/, compiled to dist/.
import { installAndBuild } from './setup.mjs';

installAndBuild();
const { main: run } = await import('../dist/cli/demo/main.js');
process.exitCode = await run(process.argv.slice(2));
