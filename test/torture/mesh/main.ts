import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { estimateMinutes, parseOptions } from './options.js';
import { predict } from './prediction.js';
import { type Predictions, formatReport } from './report.js';
import { ClusterRun, type Results } from './run.js';

const EQUAL_WITHIN_MS = 10_000;

/** Runs the cluster test. Returns the exit code: 0 on success, 1 on failure, 2 for invalid options. */
export async function main(argv: readonly string[]): Promise<number> {
  const options = parseOptions(argv);
  if ('text' in options) {
    const output = options.code === 0 ? process.stdout : process.stderr;
    output.write(options.text);
    return options.code;
  }
  process.stderr.write(`about ${estimateMinutes(options)} minutes, longer on a busy machine\n`);
  const run = await ClusterRun.open(options, (line) => process.stderr.write(`${line}\n`));
  const stop = (): void => void run.close().then(() => process.exit(130));
  process.once('SIGINT', stop).once('SIGTERM', stop);
  try {
    await run.run();
    return hasFailures(run.results) ? 1 : 0;
  } catch (error) {
    const folder = mkdtempSync(join(tmpdir(), 'rumeur-cluster-'));
    for (const { name, log } of run.mesh.peers) writeFileSync(join(folder, `${name}.log`), log);
    process.stderr.write(`cluster: ${String(error)}\nthe logs are in ${folder}\n`);
    return 1;
  } finally {
    await run.close();
    const { results } = run;
    const predictions = runPredictions(results);
    const text = options.json
      ? JSON.stringify({ options, results, predictions })
      : formatReport(options, results, predictions);
    process.stdout.write(`${text}\n`);
  }
}

function runPredictions({ calm, churn }: Results): Predictions {
  process.stderr.write('replaying the run in the simulator\n');
  return {
    ...(calm ? { calm: predict(calm.course) } : {}),
    ...(churn ? { churn: predict(churn.course) } : {}),
  };
}

function hasFailures({ churn, lost = [], errors = [] }: Results): boolean {
  if (lost.length > 0 || errors.length > 0) return true;
  if (!churn) return false;
  return churn.equalMs > EQUAL_WITHIN_MS || churn.downAtEnd.length > 0;
}
