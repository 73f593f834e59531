import { mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { ChaosTestbed } from './testbed.js';

const ERROR_LEVEL = 50;
const WARN_LEVEL = 40;

interface Line {
  readonly level: number;
  readonly event: string;
  readonly text: string;
}

function parseLog(log: string): Line[] {
  const texts = log.split('\n').filter((text) => text !== '');
  return texts.map((text) => {
    try {
      const { level, event, msg } = JSON.parse(text) as { level: number; event?: string; msg?: string };
      return { level, event: event ?? msg ?? '', text };
    } catch {
      // Ignore truncated JSON, which a killed process may leave as its last line. Treat any other non-JSON
      // output, such as a stack trace, as an error.
      return { level: text.startsWith('{') ? 0 : ERROR_LEVEL, event: 'non-JSON output', text };
    }
  });
}

/** Returns the log lines that must not occur even under faults: error-level lines and non-JSON output. */
export const findErrors = (testbed: ChaosTestbed): string[] =>
  testbed.slots.flatMap(({ peer }) =>
    parseLog(peer.log)
      .filter(({ level }) => level >= ERROR_LEVEL)
      .map(({ text }) => `${peer.name}: ${text}`),
  );

/** Counts the warnings of all peers by event. */
export function countWarnings(testbed: ChaosTestbed): Map<string, number> {
  const counts = new Map<string, number>();
  for (const { level, event } of testbed.slots.flatMap(({ peer }) => parseLog(peer.log))) {
    if (level === WARN_LEVEL) counts.set(event, (counts.get(event) ?? 0) + 1);
  }
  return counts;
}

/**
 * Writes all logs to a folder that outlives the test.
 * @returns the path of the folder
 */
export function saveLogs(testbed: ChaosTestbed): string {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-chaos-'));
  for (const { peer } of testbed.slots) writeFileSync(join(folder, `${peer.name}.log`), peer.log);
  return folder;
}
