// npm start [-- <n>]: installs and builds if needed, then does what `rumeur demo` does.
// npm start -- <config>...: runs the real peers of these configs in this terminal instead.
import { fileURLToPath } from 'node:url';
import { installAndBuild } from './setup.mjs';

const inPackage = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));

installAndBuild();

async function runConfigs(configs) {
  const { errorText } = await import('../dist/cli/output.js');
  const { exitCodeOf } = await import('../dist/cli/exit-codes.js');
  const { runLocalCluster } = await import('../dist/cli/demo/run-configs.js');
  try {
    process.exitCode = await runLocalCluster(configs);
  } catch (error) {
    if (error?.code === undefined) throw error;
    console.error(errorText(error));
    process.exitCode = exitCodeOf(error.code);
  }
}

const words = process.argv.slice(2);
if (words.length === 0 || /^(-|\d+$)/.test(words[0])) {
  // Hints name the program as it was called.
  process.argv.splice(1, 1, inPackage('cli.js'), 'demo');
  await import('../cli.js');
} else await runConfigs(words);
