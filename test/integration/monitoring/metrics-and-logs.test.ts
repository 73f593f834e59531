import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Peer } from '../../../src/index.js';
import { publishStatus } from '../connectors/surface/publish-status.js';
import { eventually } from '../../tools/eventually.js';
import { ROOT } from '../../tools/markdown.js';

/** The labels that Prometheus adds to each sample. */
const PROMETHEUS_LABELS = ['job', 'instance'];

interface Sample {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
}

interface Expression {
  readonly text: string;
  /** The labels that the alert or panel displays. */
  readonly shown: readonly string[];
}

const folder = mkdtempSync(join(tmpdir(), 'rumeur-'));
const peers: Peer[] = [];
beforeAll(async () => {
  for (const name of ['one', 'two']) {
    const known = peers.map(({ url }) => url);
    const config = { port: 0, name, dataDir: join(folder, name), log: { level: 'silent' } } as const;
    const backup = { to: join(folder, 'backups') };
    peers.push(
      await Peer.open({ ...config, backup, peers: known, buckets: { locks: { policy: 'leader' } } }),
    );
  }
});
afterAll(async () => {
  await Promise.all(peers.map((peer) => peer.close()));
  rmSync(folder, { recursive: true, force: true });
});

/**
 * Scrapes the metrics of all peers. A peer starts collecting some metrics at its first scrape, so those
 * appear only in later scrapes.
 */
async function scrape(): Promise<Sample[]> {
  const texts = await Promise.all(peers.map(({ url }) => fetch(`${url}/metrics`).then((one) => one.text())));
  return texts.flatMap((text) =>
    [...text.matchAll(/^(\w+)(?:\{(.*)\})? \S+$/gm)].map(([, name = '', labels = '']) => ({
      name,
      labels: parseLabels(labels),
    })),
  );
}

const parseLabels = (text: string): Record<string, string> =>
  Object.fromEntries(
    [...text.matchAll(/(\w+)="([^"]*)"/g)].map(([, label = '', value = '']) => [label, value]),
  );

const read = (file: string): string => readFileSync(join(ROOT, 'docs/monitoring', file), 'utf8');

function alerts(): Expression[] {
  const rules = read('alerts.yml').split('- alert: ').slice(1);
  return rules.map((rule) => ({
    text: /expr: (.*)/.exec(rule)?.[1] ?? '',
    shown: [...rule.matchAll(/\$labels\.(\w+)/g)].map(([, label = '']) => label),
  }));
}

function panels(): Expression[] {
  const dashboard = JSON.parse(read('dashboard.json')) as {
    panels: { targets?: { expr: string; legendFormat: string }[] }[];
  };
  return dashboard.panels.flatMap(({ targets = [] }) =>
    targets.map(({ expr, legendFormat }) => ({
      text: expr,
      shown: [...legendFormat.matchAll(/\{\{(\w+)\}\}/g)].map(([, label = '']) => label),
    })),
  );
}

/** Returns the metrics and labels that an expression uses but that no peer exports. */
function findMissing({ text, shown }: Expression, samples: readonly Sample[]): string[] {
  const selectors = [...text.matchAll(/\b(rumeur_\w+)(?:\{(.*?)\})?/g)];
  const grouped = [...text.matchAll(/by \((.*?)\)/g)].flatMap(([, labels = '']) => labels.split(', '));
  const matching = selectors.map(([, name = '', conditions = '']) =>
    samples.filter((sample) => sample.name === name && matchesConditions(sample, conditions)),
  );
  const labels = new Set([
    ...PROMETHEUS_LABELS,
    ...matching.flat().flatMap((sample) => Object.keys(sample.labels)),
  ]);
  return [
    ...selectors.flatMap(([selector], i) => (matching[i]?.length === 0 ? [selector] : [])),
    ...[...grouped, ...shown].filter((label) => !labels.has(label)).map((label) => `${label} in ${text}`),
  ];
}

function matchesConditions({ labels }: Sample, conditions: string): boolean {
  return [...conditions.matchAll(/(\w+)(=~|!=|=)"(.*?)"/g)].every(([, label = '', how, wanted = '']) => {
    if (PROMETHEUS_LABELS.includes(label)) return true;
    const value = labels[label];
    if (value === undefined) return false;
    return how === '=~' ? new RegExp(`^(?:${wanted})$`).test(value) : (value === wanted) === (how === '=');
  });
}

test('the alerts and the dashboard use only metrics that peers export', async () => {
  const expressions = [...alerts(), ...panels()];
  expect(expressions.length).toBeGreaterThan(25);
  await scrape();
  const [one, two] = peers as [Peer, Peer];
  await fetch(`${one.url}/key/city/incr`, { method: 'POST' });
  await one.set('city', 'Lyon');
  await eventually('the write is replicated', () => two.get('city'));
  await eventually('both have pinged each other', async () =>
    (await Promise.all(peers.map(async (peer) => (await peer.getPeers())[0]?.rttMs))).every(Boolean),
  );
  await publishStatus(one, { name: 'orders' });
  const samples = await scrape();
  expect(expressions.flatMap((expression) => findMissing(expression, samples))).toEqual([]);
  expect(findMissing({ text: 'rumeur_peers{state="gone"}', shown: ['key'] }, samples)).toHaveLength(2);
});

test('exports latencies as summaries, and the replication lag in both directions', async () => {
  const [one, two] = peers as [Peer, Peer];
  await one.set('country', 'France');
  await eventually('the write is replicated', () => two.get('country'));
  const text = await (await fetch(`${one.url}/metrics`)).text();
  expect(text).toContain('# TYPE rumeur_write_duration_seconds summary\n');
  expect(text).toContain('# TYPE rumeur_replication_delay_seconds summary\n');
  const labels = (pattern: RegExp): unknown[] => [...text.matchAll(pattern)].map(([, value]) => value);
  expect(labels(/^rumeur_write_duration_seconds\{quantile="(.*)"\}/gm)).toEqual(['0.5', '0.95', '0.99']);
  expect(labels(/^rumeur_replication_lag_writes\{peer=".+",direction="(.*)"\}/gm)).toEqual(['in', 'out']);
});
