// npm start [-- <n>]: builds if needed, then does what `rumeur demo` does.
// npm start -- <config>...: runs the real peers of these configs in this terminal instead.
import { spawnSync } from 'node:child_process';
import { readdirSync, statSync } from 'node:fs';
import { fileURLToPath } from 'node:url';

const inPackage = (path) => fileURLToPath(new URL(`../${path}`, import.meta.url));
const changedAt = (path) => statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? 0;

function isBuilt() {
  const sources = ['src', 'cli', 'simulator', 'console'].flatMap((folder) =>
    readdirSync(inPackage(folder), { recursive: true })
      .filter((file) => /\.(tsx?|css)$/.test(file))
      .map((file) => inPackage(`${folder}/${file}`)),
  );
  const built = changedAt(inPackage('dist/.built'));
  return built > 0 && sources.every((source) => changedAt(source) <= built);
}

if (!isBuilt()) {
  const { status } = spawnSync(process.execPath, [inPackage('scripts/build.mjs')], { stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

async function runConfigs(configs) {
  const { errorText } = await import('../dist/cli/output.js');
  const { exitCodeOf } = await import('../dist/cli/exit-codes.js');
  const { runLocalCluster } = await import('../dist/cli/local-cluster.js');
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
