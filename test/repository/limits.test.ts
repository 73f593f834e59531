import { expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { WARNING_USAGE } from '../../src/model/base/table-definitions.ts';
import { renderFigures } from '../tools/limits/limit-figures.ts';
import { readSources, SourceConstants } from '../tools/limits/source-constants.ts';
import { JwtPeers } from '../integration/security/jwt/jwt-peers.ts';
import { readPage, ROOT } from '../tools/markdown.ts';

const page = readPage('docs/reference/limits.md').text;
const sources = readSources();

/**
 * The rows of the "Tables" section in docs/reference/limits.md. Each row describes one size-limited data
 * structure, and is keyed by the name of that structure.
 */
const rows = readRows();

function readRows(): Map<string, string> {
  const [, section = ''] = page.replace(/<!--.*?-->/g, '').split('\n## Tables');
  // Captures the name in the first cell, and the remaining cells.
  const matches = [...section.matchAll(/^\| `(\w+)` \|(.*)$/gm)];
  return new Map(matches.map(([, name = '', text = '']) => [name, text]));
}

test('docs/reference/limits.md lists exactly the tables that the code registers', () => {
  const registrations = [...sources.values()].flatMap((source) => [
    ...source.matchAll(/tables\??\.register\(\s*'(\w+)'/g),
  ]);
  const names = registrations.map(([, name]) => name);
  expect(names.sort()).toEqual([...rows.keys()].sort());
});

test('a figure follows its constant', () => {
  const source = 'const BLOCK = 2 ** 20;\nconst MAX_BYTES = 3 * BLOCK;';
  const constants = new SourceConstants(new Map([['queue', source]]));
  expect(renderFigures('<!--=MAX_BYTES-->1,000 KiB, each', constants)).toBe('<!--=MAX_BYTES-->3 MiB, each');
  expect(() => renderFigures('<!--=MAX_GONE-->1', constants)).toThrow('MAX_GONE');
});

test('each refusal at a limit names its remedy', () => {
  // Matches from the error code to the end of the statement.
  const refusal = /new RumeurError\(\s*'(?:LIMIT_REACHED|OVERLOADED|RATE_LIMITED)'[^]*?\);$/gm;
  const refusals = [...sources.values()].flatMap((source) => source.match(refusal) ?? []);
  expect(refusals).not.toEqual([]);
  expect(refusals.filter((text) => !text.includes('hint'))).toEqual([]);
});

test('the alert fires at the same usage as the warnings', () => {
  const alerts = readFileSync(join(ROOT, 'docs/monitoring/alerts.yml'), 'utf8');
  expect(alerts).toContain(`rumeur_table_usage_ratio{kind="capacity"} >= ${WARNING_USAGE}\n`);
});

test('a peer reports each table with the documented limit', async () => {
  const peers = new JwtPeers();
  try {
    const peer = await peers.open('a', { buckets: { locks: { policy: 'leader' } } });
    const subscription = peer.subscribe('news');
    const headers = { authorization: `Bearer ${peers.read(peer, 'adminToken')}` };
    const response = await fetch(`${peer.url}/metrics`, { headers });
    const metrics = await response.text();
    await subscription.return();
    const limits = [...metrics.matchAll(/^rumeur_table_limit\{table="(\w+)"\} (\d+)$/gm)];
    expect(limits.map(([, name]) => name).sort()).toEqual([...rows.keys()].sort());
    const wrong = limits.filter(([, name = '', limit]) => {
      const documented = rows.get(name)?.split('|')[1] ?? '';
      const text = name.endsWith('_bytes')
        ? `${Number(limit) / 2 ** 20} MiB`
        : Number(limit).toLocaleString('en-US');
      // Skip the limits that depend on the config or on the heap size.
      if (/`limits\.|heap/.test(documented)) return false;
      return !documented.trim().startsWith(text);
    });
    expect(wrong.map(([line]) => line)).toEqual([]);
    expect(metrics).toContain('rumeur_table_size{table="subscriptions"} 1\n');
  } finally {
    await peers.close();
  }
});
