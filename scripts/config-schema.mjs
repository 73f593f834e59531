// Writes docs/config.schema.json and src/config/config-input.ts from the schema in src/config/schema.ts.
// It needs no build, because code that uses a new field compiles only afterwards.
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { format, resolveConfig } from 'prettier';

const ROOT = fileURLToPath(new URL('..', import.meta.url));
const GENERATOR = join(ROOT, 'dist/config-fields.mjs');

async function write(file, text) {
  const filepath = join(ROOT, file);
  const style = await resolveConfig(filepath);
  writeFileSync(filepath, await format(text, { ...style, filepath }));
}

await build({
  entryPoints: [join(ROOT, 'test/tools/config-fields.ts')],
  outfile: GENERATOR,
  bundle: true,
  packages: 'external',
  format: 'esm',
  platform: 'node',
});
const { buildJsonSchema, CONFIG_INPUT_FILE, renderConfigInput } = await import(pathToFileURL(GENERATOR).href);
rmSync(GENERATOR);
await write('docs/config.schema.json', JSON.stringify(buildJsonSchema()));
await write(CONFIG_INPUT_FILE, renderConfigInput());
