import type { KillTestbed } from './testbed.ts';

const ERROR_LEVEL = 50;

function isError(line: string): boolean {
  try {
    const { level } = JSON.parse(line) as { level: number };
    return level >= ERROR_LEVEL;
  } catch {
    // A killed process may leave truncated JSON as its last line. Other output, such as a stack trace, is an error.
    return line !== '' && !line.startsWith('{');
  }
}

/** Returns the log lines that must not occur even under faults: error-level lines and non-JSON output. */
export const findErrors = (testbed: KillTestbed): string[] =>
  testbed.slots.flatMap(({ peer }) =>
    peer.log
      .split('\n')
      .filter(isError)
      .map((line) => `${peer.name}: ${line}`),
  );
