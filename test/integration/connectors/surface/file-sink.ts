import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { eventually } from '../../../tools/eventually.ts';

/** A sink that stores the records in a JSON file. It rejects the key "bad" while the file "strict" exists. */
const SINK = `import { existsSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
  const at = (name) => new URL(name, import.meta.url);
  const read = () => JSON.parse(readFileSync(at('target.json')));
  export default () => ({
    async write({ records }) {
      const record = existsSync(at('strict')) && records.find(({ key }) => key === 'bad');
      if (record) return [{ record, error: new Error('the target refuses this key') }];
      if (records.length === 0) return;
      const all = read();
      for (const { key, value } of records) all[key] = value;
      writeFileSync(at('next.json'), JSON.stringify(all));
      renameSync(at('next.json'), at('target.json'));
    },
    async *scan() { yield Object.keys(read()).map((key) => ({ bucket: 'default', key })); },
    compare: async (records) => records
      .filter(({ key, value }) => read()[key] !== value)
      .map((record) => ({ record, isMissing: !(record.key in read()) })),
  });`;
export const FILE = {
  from: { bucket: 'default' },
  transform: './double.mjs',
  to: { type: 'module', module: './sink.mjs' },
} as const;

/** Writes the modules that `FILE` names, and an empty target. */
export function writeFileSink(folder: string): void {
  writeFileSync(join(folder, 'sink.mjs'), SINK);
  writeFileSync(join(folder, 'double.mjs'), 'export default ({ value }) => ({ value: 2 * value });');
  writeFileSync(join(folder, 'target.json'), '{}');
}

export const readTarget = (folder: string): Record<string, number> =>
  JSON.parse(readFileSync(join(folder, 'target.json'), 'utf8')) as Record<string, number>;

export const waitForTarget = (folder: string, key: string, value: number): Promise<unknown> =>
  eventually(`the target has ${key}`, () => readTarget(folder)[key] === value, { withinMs: 40_000 });
