import type { CommandModule } from '../command.ts';
import { CHECKS, type Finding } from '../doctor/findings.ts';
import { formatWriteWaitLines } from '../format/sync-status.ts';
import { EXIT } from '../exit-codes.ts';
import { colors } from '../format/colors.ts';
import { formatDeciders } from '../format/deciders.ts';
import { escapeControlCharacters, printResult, printDiagnostic } from '../output.ts';
import { formatList, pluralize } from '../../src/reporting/format.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    details: `Checks the config, reachability in both directions, DNS, clocks, disk space and flush time,
      certificates, versions, voters, replication, backups and connectors. Names the cause of slow calls, and
      the holders for which a write waits. For a stopped peer, checks its config, port, data directory and
      peers. Exits with code 4 after an error or a warning.`,
    examples: ['config1 doctor', '--url localhost:3001 doctor --json'],
  },

  async run({ cliSession }) {
    const { gatherFacts } = await import('../doctor/gather-facts.ts');
    const { diagnose } = await import('../doctor/diagnose.ts');
    const notice = setTimeout(() => printDiagnostic('waiting for the peers and their disks...'), 1_000);
    const facts = await gatherFacts(cliSession).finally(() => clearTimeout(notice));
    const findings = diagnose(facts);
    const checksWithFindings = new Set(findings.map(({ check }) => check));
    const passed = CHECKS.filter((name) => !checksWithFindings.has(name));
    const problems = findings.filter(({ severity }) => severity !== 'skipped').length;
    const summary = problems === 0 ? 'no problems found' : `${pluralize(problems, 'problem')} found`;
    const status = facts.running?.status;
    const remarks = status ? [...formatWriteWaitLines(status), ...formatDeciders(status)] : [];
    const writeWaits = status?.writeWaits;
    await printResult(
      cliSession,
      { healthy: problems === 0, passed, findings, ...(writeWaits && { writeWaits }) },
      `${formatFindings(findings)}\n${[...remarks, summary].join('\n')}\n`,
    );
    return problems === 0 ? EXIT.done : EXIT.refused;
  },
};

/** Indents the later lines of a finding by two columns more than the name of its check. */
const CONTINUATION_INDENT = ' '.repeat(11);
const COLORS = { error: colors.red, warning: colors.yellow, skipped: colors.dim };
/** If more peers have a finding with the same code, only the first finding is printed in full. */
const MAX_REPEATS = 3;
const MAX_NAMED_REPEATS = 12;

function foldRepeats(findings: readonly Finding[]): Finding[] {
  return findings.flatMap((finding) => {
    if (finding.peer === undefined) return finding;
    const repeats = findings.filter(({ code, peer }) => code === finding.code && peer !== undefined);
    if (repeats.length <= MAX_REPEATS) return finding;
    if (finding !== repeats[0]) return [];
    const others = repeats.slice(1).flatMap(({ peer }) => peer ?? []);
    const names = formatList(others, MAX_NAMED_REPEATS);
    return { ...finding, fix: `${finding.fix}\nalso: ${names} (--json lists each finding)` };
  });
}

/** Formats one line for each check that passed, and the findings of the other checks. */
export function formatFindings(findings: readonly Finding[]): string {
  const lines = CHECKS.flatMap((name) => {
    const own = findings.filter(({ check }) => check === name);
    if (own.length === 0) return `${colors.green('ok')}       ${name}\n`;
    return foldRepeats(own).map(({ severity, code, message, fix }) => {
      const text = fix === undefined ? message : `${message} (${code})\nfix: ${fix}`;
      const indented = escapeControlCharacters(text).replaceAll('\n', `\n${CONTINUATION_INDENT}`);
      return `${COLORS[severity](severity.padEnd(8))} ${name}: ${indented}\n`;
    });
  });
  return lines.join('');
}
