import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import type { MachineInfo } from '../harness/machine-info.ts';
import { evaluate, type ResultRow, type RowSpec } from './result-table.ts';
import type { BenchRound, BenchSizes } from '../scenarios/core/scenario.ts';

export interface ScenarioResult {
  readonly seconds: number;
  /** The fraction of the CPU that other programs used. Known only on Linux. */
  readonly foreign?: number | undefined;
  readonly rounds: readonly BenchRound[];
}

/** The raw measurements of a run, as a result file stores them. They name no host and no directory. */
export interface BenchResults {
  /** The day of the run, as YYYY-MM-DD. */
  readonly date: string;
  /** The day of the oldest run, if the file combines runs of several days. */
  readonly firstDate?: string | undefined;
  readonly machine: MachineInfo;
  readonly sizes: BenchSizes;
  readonly scenarios: Readonly<Record<string, ScenarioResult>>;
}

/** Returns the rows that were measured. */
export const evaluateAll = (specs: readonly RowSpec[], { scenarios }: BenchResults): ResultRow[] =>
  specs.flatMap((spec) => evaluate(spec, scenarios[spec.scenario]?.rounds) ?? []);

/** Adds the scenarios that only `earlier` has, if both runs had the same commit, machine and sizes. */
export function mergeResults(earlier: BenchResults, later: BenchResults): BenchResults {
  // The software versions may differ, because each run lists only the systems that it has measured.
  const getConditions = ({ machine, sizes }: BenchResults): object => ({ ...machine, versions: {}, sizes });
  if (!isDeepStrictEqual(getConditions(earlier), getConditions(later))) return later;
  const firstDate = earlier.firstDate ?? earlier.date;
  return {
    ...later,
    firstDate: firstDate === later.date ? undefined : firstDate,
    machine: { ...later.machine, versions: { ...earlier.machine.versions, ...later.machine.versions } },
    scenarios: { ...earlier.scenarios, ...later.scenarios },
  };
}

export const readResultFile = (path: string): BenchResults =>
  JSON.parse(readFileSync(path, 'utf8')) as BenchResults;

export function saveResultFile(path: string, results: BenchResults): void {
  const merged = existsSync(path) ? mergeResults(readResultFile(path), results) : results;
  const round = (_: string, value: unknown): unknown =>
    typeof value === 'number' && !Number.isInteger(value) ? Number(value.toPrecision(4)) : value;
  // Each innermost object takes one line.
  const innermostObject = /\{[^{}[\]]*\}/g;
  const indented = JSON.stringify(merged, round, 2);
  const json = indented.replaceAll(innermostObject, (object) => object.replaceAll(/\n */g, ' '));
  writeFileSync(path, `${json}\n`);
}
