import { describe, expect, test } from '@jest/globals';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { configJsonSchema } from '../../../src/config/config.js';

const readDoc = (name: string): Promise<string> => readFile(join(process.cwd(), 'docs', name), 'utf8');

interface Node {
  description?: string;
  default?: unknown;
  properties?: Record<string, Node>;
}

function* fields(node: Node, prefix = ''): Generator<[string, Node]> {
  for (const [name, field] of Object.entries(node.properties ?? {})) {
    yield [prefix + name, field];
    yield* fields(field, `${prefix}${name}.`);
  }
}

describe('the config reference', () => {
  test('docs/config.schema.json is up to date (to fix, run `npm run generate -- config-schema`)', async () => {
    const published: unknown = JSON.parse(await readDoc('config.schema.json'));
    expect(published).toEqual(configJsonSchema());
  });

  test('every field has a description, and docs/reference/config.md lists the field with its default', async () => {
    const page = await readDoc('reference/config.md');
    const rows = page.split('\n').filter((line) => line.startsWith('| `'));
    for (const [path, field] of fields(configJsonSchema())) {
      const row = rows.find((line) => line.startsWith(`| \`${path}\` |`));
      expect({ path, description: field.description }).toEqual({ path, description: expect.any(String) });
      expect({ path, row }).toEqual({ path, row: expect.any(String) });
      const isSection = field.properties !== undefined || path === 'buckets';
      if (!isSection && field.default !== undefined) {
        const shown = JSON.stringify(field.default).replaceAll(',', ', ');
        expect(row).toContain(`| \`${shown}\` |`);
      }
    }
  });
});
