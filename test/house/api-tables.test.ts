import { expect, test } from '@jest/globals';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { formatUsage } from '../../src/contract/operation.js';
import { OPERATIONS } from '../../src/services/dispatcher.js';
import { buildEntries } from '../../src/server/spec/reference-page/entries.js';
import { ROOT } from '../tools/markdown.js';

const entries = buildEntries('http://localhost:3001', String);

const code = (text: string): string => (text === '' ? '' : `\`${text}\``);
const table = (head: readonly string[], rows: readonly (readonly string[])[]): string =>
  [
    `| ${head.join(' | ')} |`,
    `|${'---|'.repeat(head.length)}`,
    ...rows.map((cells) => `| ${cells.join(' | ')} |`),
  ]
    .map((line) => `${line.replaceAll('|  |', '| |').replaceAll('|  |', '| |')}\n`)
    .join('');

/** What can be done, as briefly as it can be said. */
const operations = ['read', 'write', 'admin', 'monitor'].flatMap((tag) =>
  entries
    .filter((entry) => entry.tag === tag)
    .map(({ name, summary, forms }) => {
      const event = OPERATIONS.find((one) => one.name === name);
      const request = forms.find((transport) => transport.name === 'HTTP')?.form ?? '';
      return [summary, code(request), code(event ? formatUsage(event, []) : '')];
    }),
);

/** The tables of the docs that are made of the table of operations, by the name in the comment above each. */
const TABLES = {
  operations: table(['', 'over HTTP', 'event'], operations),
};

/** With RUMEUR_WRITE_FIGURES=1 pages are brought up to date instead of compared. */
test.each([['README.md', ['operations']]] as const)(
  'the tables of operations in %s are up to date',
  (path, names) => {
    const file = join(ROOT, path);
    const page = readFileSync(file, 'utf8');
    let made = page;
    for (const name of names) {
      const shown = new RegExp(`(?<=<!-- made of the table of operations: ${name} -->\\n\\n)(\\|.*\\n)*`);
      expect(page).toMatch(shown);
      made = made.replace(shown, () => TABLES[name]);
    }
    if (process.env['RUMEUR_WRITE_FIGURES'] === '1') writeFileSync(file, made);
    else expect(page).toBe(made);
  },
);
