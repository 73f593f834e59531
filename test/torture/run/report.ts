import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import type { RunKey } from './journal.ts';
import { getExpectedReason, isExpected } from './known-problems.ts';
import type { CaseResult } from './suite.ts';
import type { SuiteResult } from './runner.ts';

/** The results replace the text between these markers. */
const FROM = '<!-- torture:results -->';
const TO = '<!-- /torture:results -->';
/** Number of problems of each kind that are listed in full. */
const MAX_LISTED = 3;

/** Counts the cases with unexpected problems, and those with only expected ones. */
export function countProblems({ suite, results }: SuiteResult): { unexpected: number; expected: number } {
  const counts = { unexpected: 0, expected: 0 };
  for (const { problems } of results) {
    if (problems.some(({ kind }) => !isExpected(suite.name, kind))) counts.unexpected++;
    else if (problems.length > 0) counts.expected++;
  }
  return counts;
}

/** Formats the results of one suite as Markdown. */
export function formatSuite({ suite, wanted, results, skipped }: SuiteResult): string {
  const title = `#### ${suite.name}\n\n${suite.about}.`;
  if (skipped !== undefined) return `${title}\n\nSKIPPED: ${skipped}\n`;
  const groups = [...new Set(results.map(({ group }) => group))].sort();
  const rows = groups.map((group) =>
    formatRow(
      results.filter((result) => result.group === group),
      group,
    ),
  );
  const table = ['| case | run | outcome | with problems |', '|---|---:|---|---:|', ...rows].join('\n');
  const done = `${results.length} of ${wanted} cases were run.`;
  return [title, done, table, ...formatProblems(suite.name, results)].join('\n\n') + '\n';
}

function formatRow(results: readonly CaseResult[], group: string): string {
  const outcomes = new Map<string, number>();
  for (const { outcome } of results) outcomes.set(outcome, (outcomes.get(outcome) ?? 0) + 1);
  const text = [...outcomes].sort(([, a], [, b]) => b - a).map(([outcome, n]) => `${outcome} ${n}`);
  const bad = results.filter(({ problems }) => problems.length > 0).length;
  return `| ${group} | ${results.length} | ${text.join(', ')} | ${bad} |`;
}

/** Formats each kind of problem with its count and the first few cases. */
function formatProblems(suite: string, results: readonly CaseResult[]): string[] {
  const byKind = new Map<string, { id: string; text: string }[]>();
  for (const { id, group, problems } of results) {
    for (const { kind, text } of problems) {
      const list = byKind.get(kind) ?? [];
      const label = id.startsWith(group) ? id : `${group} ${id}`;
      list.push({ id: label, text });
      byKind.set(kind, list);
    }
  }
  return [...byKind].map(([kind, list]) => {
    const why = getExpectedReason(suite, kind);
    let head = `**${kind}** in ${list.length}`;
    if (why !== undefined) head += `, expected: ${why}`;
    const lines = list.slice(0, MAX_LISTED).map(({ id, text }) => `- ${id}: ${shorten(text)}`);
    return `${head}\n\n${lines.join('\n')}`;
  });
}

/** Shortens a text to one line and removes local paths. */
const shorten = (text: string): string =>
  text
    .replace(/(file:\/\/)?\/[^\s"'):,<>]+\/(?=[^/\s])/g, '')
    .replace(/\s+/g, ' ')
    .slice(0, 300);

/**
 * Returns the text before and after the results.
 * @throws Error if the file or its markers are missing
 */
export function readReport(path: string): { readonly before: string; readonly after: string } {
  const text = existsSync(path) ? readFileSync(path, 'utf8') : '';
  const from = text.indexOf(FROM);
  const to = text.indexOf(TO);
  if (from < 0 || to < from) {
    throw new Error(`${path} must be a file that contains the lines ${FROM} and ${TO}`);
  }
  return { before: text.slice(0, from), after: text.slice(to) };
}

/** Replaces the results in a document. */
export function writeReport(path: string, key: RunKey, suites: readonly SuiteResult[]): void {
  const { before, after } = readReport(path);
  const head = `Code ${key.version}, seed ${key.seed}, Node ${process.version}.`;
  const body = [head, ...suites.map(formatSuite)].join('\n\n');
  writeFileSync(path, `${before}${FROM}\n\n${body}\n${after}`);
}
