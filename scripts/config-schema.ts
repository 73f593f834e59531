// Writes docs/config.schema.json and src/config/config-input.ts from the schema in src/config/schema.ts.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { format, resolveConfig } from 'prettier';
import { buildJsonSchema, CONFIG_INPUT_FILE, renderConfigInput } from '../test/tools/config-fields.ts';
import { ROOT } from './setup.ts';

async function write(file: string, text: string): Promise<void> {
  const filepath = join(ROOT, file);
  const style = await resolveConfig(filepath);
  writeFileSync(filepath, await format(text, { ...style, filepath }));
}

await write('docs/config.schema.json', JSON.stringify(buildJsonSchema()));
await write(CONFIG_INPUT_FILE, renderConfigInput());
