import {
  AGEING_WORKLOADS,
  describeStep,
  EVENTS,
  INTERFACES,
  LAYOUTS,
  type PlannedStep,
  POLICIES,
  WORKLOADS,
} from './plan.ts';
import type { PlanResult } from './run-plan.ts';

interface PlanFailure {
  /** The options that select the plan. */
  readonly selector: string;
  readonly violations: readonly string[];
  readonly steps: readonly PlannedStep[];
  readonly folder: string;
}

/** The result of one or more plans, as `--json` prints it. */
export interface RunSummary {
  readonly passed: number;
  readonly failures: readonly PlanFailure[];
  readonly coveredPairs: readonly string[];
  readonly performed: readonly string[];
}

export const mergeSummaries = (summaries: readonly RunSummary[]): RunSummary => ({
  passed: summaries.reduce((sum, { passed }) => sum + passed, 0),
  failures: summaries.flatMap(({ failures }) => failures),
  coveredPairs: [...new Set(summaries.flatMap(({ coveredPairs }) => coveredPairs))].sort(),
  performed: [...new Set(summaries.flatMap(({ performed }) => performed))].sort(),
});

const FEATURES = [
  ...WORKLOADS,
  ...AGEING_WORKLOADS,
  ...POLICIES,
  ...LAYOUTS,
  ...INTERFACES,
  'call-order',
  'cache',
  'view',
  'visible',
  'take',
  'sales',
  'snapshot',
  'topics',
  'shared',
  'secure',
  'temporary',
];
const MAX_EXAMPLES = 2;
const MAX_HISTORY_LINES = 30;
const MAX_LINE_LENGTH = 400;

const truncateAndJoin = (lines: readonly string[]): string =>
  lines.map((line) => line.slice(0, MAX_LINE_LENGTH)).join('\n');

/** A violation begins with its kind, such as `wrong value`. */
export const getKind = (violation: string): string => violation.slice(0, violation.indexOf(':'));

/** Returns the operator's part of the history, and the calls on the key of the first violation. */
function selectHistory({ recorder }: PlanResult): string[] {
  // Matches a text such as `data-1 values/v7`.
  const bucketAndKey = /(default|data-\w+) \w+\/\S+/.exec(recorder.violations[0] ?? '')?.[0];
  const isOnKey = (line: string): boolean => bucketAndKey !== undefined && line.includes(`${bucketAndKey} `);
  const events = recorder.history.filter((line) => !line.includes('# waiting'));
  return events.filter((line) => line.includes(' # ') || isOnKey(line)).slice(-MAX_HISTORY_LINES);
}

/** Shows a few violations of each kind. */
export function formatViolations(violations: readonly string[]): string {
  const kinds = [...new Set(violations.map(getKind))];
  const examples = kinds.flatMap((kind) =>
    violations.filter((each) => getKind(each) === kind).slice(0, MAX_EXAMPLES),
  );
  return truncateAndJoin(examples.map((violation) => `  ! ${violation}`));
}

export function formatFailure(result: PlanResult): string {
  const history = truncateAndJoin(selectHistory(result).map((line) => `    ${line}`));
  return `${formatViolations(result.recorder.violations)}\n  From ${result.folder}/history.txt:\n${history}`;
}

export function formatSteps(selector: string, steps: readonly PlannedStep[]): string {
  const numbers = steps.map(({ number }) => number).join() || '0';
  const command = `  Repeat with: npm run torture -- cluster ${selector} --steps ${numbers}`;
  return [...steps.map((step) => `  ${describeStep(step)}`), command].join('\n');
}

export function formatCoverage(pairs: ReadonlySet<string>): string {
  const lines = [
    `Covered ${pairs.size} of ${FEATURES.length * EVENTS.length} pairs of a feature and an action or fault.`,
  ];
  for (const event of EVENTS) {
    const missing = FEATURES.filter((feature) => !pairs.has(`${feature} ${event}`));
    if (missing.length === 0) lines.push(`  ${event}: all features`);
    else if (missing.length === FEATURES.length) lines.push(`  ${event}: none`);
    else lines.push(`  ${event}: all except ${missing.join(', ')}`);
  }
  return lines.join('\n');
}
