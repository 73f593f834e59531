import { expect, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { renderFigures } from '../tools/limits/limit-figures.ts';
import { readSources, SourceConstants } from '../tools/limits/source-constants.ts';
import { readPage, ROOT } from '../tools/markdown.ts';
import { SECTIONS } from '../tools/reference-sections.ts';

const constants = new SourceConstants(readSources());

// With RUMEUR_WRITE_FIGURES=1, this test updates the pages instead of checking them.
test.each(Object.entries(SECTIONS))(
  'docs/%s.md is up to date (to update it: npm run generate -- reference)',
  async (name, sections) => {
    const page = readPage(`docs/${name}.md`);
    let expected = renderFigures(page.text, constants);
    for (const [section, render] of Object.entries(sections)) {
      // Matches the text between the section's two markers.
      const body = new RegExp(`(?<=<!-- generated: ${section} -->\\n)[^]*?(?=<!-- end -->)`);
      expect(expected).toMatch(body);
      const text = await render(page);
      expected = expected.replace(body, () => `\n${text}\n\n`);
    }
    if (process.env['RUMEUR_WRITE_FIGURES'] === '1') writeFileSync(join(ROOT, page.path), expected);
    else expect(page.text).toBe(expected);
  },
  60_000,
);
