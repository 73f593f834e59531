import { expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { SecurePeers } from '../tools/secure-peers.js';
import { readPage, ROOT } from '../tools/markdown.js';

/**
 * The rows of the "Tables" section in docs/reference/limits.md. Each row describes one size-limited data
 * structure, and is keyed by the name of that structure.
 */
const rows = readRows();

function readRows(): Map<string, string> {
  const [, section = ''] = readPage('docs/reference/limits.md').text.split('\n## Tables');
  // Captures the name in the first cell, and the remaining cells.
  const matches = [...section.matchAll(/^\| `(\w+)` \|(.*)$/gm)];
  return new Map(matches.map(([, name = '', text = '']) => [name, text]));
}

test('docs/reference/limits.md lists exactly the tables that the code registers', () => {
  const files = readdirSync(join(ROOT, 'src'), { recursive: true, encoding: 'utf8' });
  const sources = files
    .filter((file) => file.endsWith('.ts'))
    .map((file) => readFileSync(join(ROOT, 'src', file), 'utf8'));
  const registrations = sources.flatMap((source) => [...source.matchAll(/tables\??\.register\(\s*'(\w+)'/g)]);
  const names = registrations.map(([, name]) => name);
  expect(names.sort()).toEqual([...rows.keys()].sort());
});

test('a peer reports each table with the documented limit', async () => {
  const peers = new SecurePeers();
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
