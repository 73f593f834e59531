/** Counts the functions of Rumeur that one `set` with `acks: 1` runs at a peer with a disk and one neighbour, by V8's coverage. */
import { Command } from 'commander';
import { Session } from 'node:inspector/promises';
import { join } from 'node:path';

/** A write that coincides with a timer also runs the timer's functions, so the lowest count is reported. */
const WRITES = 20;
const CONFIG = { port: 0, cluster: 'lone-write', log: { level: 'silent' } } as const;
const SOURCES = new URL('../../src/', import.meta.url).href;

const { json } = new Command('npm run bench -- lone-write')
  .description('Counts the functions that one set runs at the writer.')
  .option('--json', 'print the names of the functions of each file as JSON')
  .parse()
  .opts<{ json?: true }>();

// V8 counts only the functions that it compiles after this point, so the library is imported later.
const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });
const { Peer } = await import('../../src/index.ts');
const { Cluster } = await import('../../test/tools/test-peer.ts');

type FunctionsByFile = Record<string, string[]>;

/** Returns the functions that have run since the previous call. */
async function takeCoverage(): Promise<FunctionsByFile> {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  const files: FunctionsByFile = {};
  for (const { url, functions } of result) {
    const called = functions.filter(({ ranges }) => ranges.some(({ count }) => count > 0));
    if (!url.startsWith(SOURCES) || called.length === 0) continue;
    files[url.slice(SOURCES.length)] = called.map(({ functionName }) => functionName);
  }
  return files;
}

const countFunctions = (files: FunctionsByFile): number => Object.values(files).flat().length;

async function measure(cluster: InstanceType<typeof Cluster>): Promise<FunctionsByFile> {
  const neighbour = await cluster.start('neighbour', CONFIG);
  const dataDir = join(cluster.folder, 'writer');
  const writer = await Peer.open({ ...CONFIG, peers: [neighbour.url], dataDir });
  const runs: FunctionsByFile[] = [];
  try {
    await writer.whenSynced();
    for (let i = 0; i < WRITES; i++) {
      await takeCoverage();
      await writer.set(`key${i}`, { count: i }, { acks: 1 });
      runs.push(await takeCoverage());
    }
  } finally {
    await writer.close();
  }
  return runs.reduce((fewest, run) => (countFunctions(run) < countFunctions(fewest) ? run : fewest));
}

const processes = new Cluster();
const files = await measure(processes).finally(() => processes.stop());
const summary = `${countFunctions(files)} functions in ${Object.keys(files).length} files`;
console.log(json ? JSON.stringify(files, null, 2) : summary);
