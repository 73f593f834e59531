/** What the comparisons with the original stores share. */
import { expect, test } from '@jest/globals';
import { parseTableRows, readPage } from '../../../tools/markdown.ts';

export const SEED = 42;
const LONG = 'é'.repeat(2000);
export const ODD_IDS = [
  'a',
  'A',
  '',
  ' ',
  '\0',
  '*',
  '#',
  '}{',
  '{a}',
  '::/56',
  '__proto__',
  '😀',
  `${LONG}a`,
  `${LONG}b`,
];

/** Runs one test for each row of a migration table of the guide, and requires one row for each test. */
export function testDifferences(heading: string, tests: Record<string, () => Promise<void> | void>): void {
  test(`the table "${heading}" lists exactly the tested differences`, () => {
    const page = readPage('docs/reference/adapters.md');
    // Each section starts with the text of its heading.
    const sections = page.text.split(/^#+ /m);
    const text = sections.find((section) => section.startsWith(heading)) ?? '';
    const cases = parseTableRows({ ...page, text }, 3).map(([name]) => name);
    expect(cases).toEqual(Object.keys(tests));
  });
  test.each(Object.entries(tests))('deliberate difference: %s', async (_name, run) => run());
}
