import { describe, expect, test } from '@jest/globals';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import {
  buildJsonSchema,
  CONFIG_INPUT_FILE,
  type Field,
  listChildren,
  renderConfigInput,
} from '../../tools/config-fields.ts';

const readDoc = (name: string): Promise<string> => readFile(join(process.cwd(), 'docs', name), 'utf8');

function* fields(node: Field, prefix = ''): Generator<[string, Field]> {
  for (const [name, field] of Object.entries(node.properties ?? {})) {
    yield [prefix + name, field];
    yield* fields(field, `${prefix}${name}.`);
  }
}

/** Also follows unions, lists and the items of a record, such as each connector. */
const listUndescribed = (parent: Field, prefix = ''): string[] =>
  listChildren(parent).flatMap(([name, field]) => {
    const nested = listUndescribed(field, `${prefix}${name}.`);
    return field.description ? nested : [prefix + name, ...nested];
  });

describe('the config reference', () => {
  test('the JSON schema describes every field, at every depth', () => {
    const schema = buildJsonSchema();
    const connectorFields = listChildren(schema.properties?.['connectors'] ?? {});
    expect(connectorFields.map(([name]) => name)).toContain('to');
    expect(listUndescribed(schema)).toEqual([]);
  });

  test('docs/config.schema.json is up to date (to fix, run `npm run generate -- config-schema`)', async () => {
    const published: unknown = JSON.parse(await readDoc('config.schema.json'));
    expect(published).toEqual(buildJsonSchema());
  });

  test('ConfigInput is up to date (to fix, run `npm run generate -- config-schema`)', async () => {
    const style = await resolveConfig(CONFIG_INPUT_FILE);
    const expected = await format(renderConfigInput(), { ...style, filepath: CONFIG_INPUT_FILE });
    expect(await readFile(CONFIG_INPUT_FILE, 'utf8')).toBe(expected);
  });

  test('every field has a description, and docs/reference/config.md lists the field with its default', async () => {
    const page = await readDoc('reference/config.md');
    const lines = page.split('\n').filter((line) => line.startsWith('- `'));
    for (const [path, field] of fields(buildJsonSchema())) {
      const line = lines.find((text) => text.slice(0, text.indexOf(': ')).includes(`\`${path}\``));
      expect({ path, description: field.description }).toEqual({ path, description: expect.any(String) });
      expect({ path, line }).toEqual({ path, line: expect.any(String) });
      const isSection = field.properties !== undefined || path === 'buckets';
      if (!isSection && field.default !== undefined) {
        expect(line).toContain(`\`${path}\` = \`${JSON.stringify(field.default)}\``);
      }
    }
  });
});
