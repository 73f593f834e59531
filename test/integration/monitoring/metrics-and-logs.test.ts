import { afterAll, beforeAll, expect, test } from '@jest/globals';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Peer } from '../../../src/index.ts';
import { publishStatus } from '../connectors/surface/publish-status.ts';
import { JwtPeers } from '../security/jwt/jwt-peers.ts';
import { eventually } from '../../tools/eventually.ts';
import { ROOT } from '../../tools/markdown.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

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

const fixture = new PeerFixture();

beforeAll(async () => {
  for (const name of ['one', 'two']) {
    const seeds = fixture.peers.map(({ url }) => url);
    const backup = { to: join(fixture.folder, 'backups') };
    await fixture.open(name, {
      backup,
      peers: seeds,
      buckets: { locks: { policy: 'leader' } },
    });
  }
});
afterAll(() => fixture.close());

/**
 * Scrapes the metrics of all peers. A peer starts collecting some metrics at its first scrape, so those
 * appear only in later scrapes.
 */
async function scrape(): Promise<Sample[]> {
  const texts = await Promise.all(fixture.peers.map(fetchMetrics));
  return texts.flatMap(parseSamples);
}

async function fetchMetrics({ url }: Peer): Promise<string> {
  const response = await fetch(`${url}/metrics`);
  return response.text();
}

/** Only a peer that accepts JWTs exports the state of their keys. */
async function scrapeJwtPeer(): Promise<Sample[]> {
  const jwtPeers = new JwtPeers();
  try {
    const peer = await jwtPeers.open('secure');
    const headers = { authorization: `Bearer ${jwtPeers.read(peer, 'adminToken')}` };
    const response = await fetch(`${peer.url}/metrics`, { headers });
    return parseSamples(await response.text());
  } finally {
    await jwtPeers.close();
  }
}

/** Parses the lines `name{labels} value`. The labels are optional. */
function parseSamples(text: string): Sample[] {
  const lines = [...text.matchAll(/^(?<name>\w+)(?:\{(?<labels>.*)\})? \S+$/gm)];
  return lines.map(([, name = '', labels = '']) => ({ name, labels: parseLabels(labels) }));
}

/** Parses a list of `label="value"`. */
function parseLabels(text: string): Record<string, string> {
  const pairs = [...text.matchAll(/(\w+)="([^"]*)"/g)];
  return Object.fromEntries(pairs.map(([, label = '', value = '']) => [label, value]));
}

/** Returns the first group of each match. */
const listCaptures = (text: string, pattern: RegExp): string[] =>
  [...text.matchAll(pattern)].map(([, capture = '']) => capture);

const read = (file: string): string => readFileSync(join(ROOT, 'docs/monitoring', file), 'utf8');

function alerts(): Expression[] {
  const rules = read('alerts.yml').split('- alert: ').slice(1);
  return rules.map((rule) => ({
    text: /expr: (.*)/.exec(rule)?.[1] ?? '',
    shown: listCaptures(rule, /\$labels\.(\w+)/g),
  }));
}

function panels(): Expression[] {
  const dashboard = JSON.parse(read('dashboard.json')) as {
    panels: { targets?: { expr: string; legendFormat: string }[] }[];
  };
  return dashboard.panels.flatMap(({ targets = [] }) =>
    targets.map(({ expr, legendFormat }) => ({
      text: expr,
      shown: listCaptures(legendFormat, /\{\{(\w+)\}\}/g),
    })),
  );
}

/** Returns the metrics and labels that an expression uses but that no peer exports. */
function findMissing({ text, shown }: Expression, samples: readonly Sample[]): string[] {
  // A selector is `rumeur_name`, optionally followed by `{conditions}`.
  const selectors = [...text.matchAll(/\b(?<name>rumeur_\w+)(?:\{(?<conditions>.*?)\})?/g)];
  const groupedBy = listCaptures(text, /by \((.*?)\)/g).flatMap((labels) => labels.split(', '));
  const exportedLabels = [...PROMETHEUS_LABELS];
  const missing: string[] = [];
  for (const [selector, name, conditions = ''] of selectors) {
    const matching = samples.filter(
      (sample) => sample.name === name && matchesConditions(sample, conditions),
    );
    if (matching.length === 0) missing.push(selector);
    for (const { labels } of matching) exportedLabels.push(...Object.keys(labels));
  }
  for (const label of [...groupedBy, ...shown]) {
    if (!exportedLabels.includes(label)) missing.push(`${label} in ${text}`);
  }
  return missing;
}

function matchesConditions({ labels }: Sample, conditions: string): boolean {
  // A matcher is a label, an operator and a quoted value, as in `state!="down"`.
  const matchers = [...conditions.matchAll(/(?<label>\w+)(?<operator>=~|!=|=)"(?<wanted>.*?)"/g)];
  return matchers.every(([, label = '', operator, wanted = '']) => {
    if (PROMETHEUS_LABELS.includes(label)) return true;
    const value = labels[label];
    if (value === undefined) return false;
    if (operator === '=~') return new RegExp(`^(?:${wanted})$`).test(value);
    if (operator === '!=') return value !== wanted;
    return value === wanted;
  });
}

test('the alerts and the dashboard use only metrics that peers export', async () => {
  const expressions = [...alerts(), ...panels()];
  expect(expressions.length).toBeGreaterThan(25);
  await scrape();
  const [one, two] = fixture.peers as [Peer, Peer];
  await fetch(`${one.url}/key/city/incr`, { method: 'POST' });
  await one.set('city', 'Lyon');
  await eventually('the write is replicated', () => two.get('city'));
  await eventually('both have pinged each other', async () => {
    const neighbourLists = await Promise.all(fixture.peers.map((peer) => peer.getPeers()));
    return neighbourLists.every(([neighbour]) => neighbour?.rttMs);
  });
  await publishStatus(one, { name: 'orders' });
  const samples = [...(await scrape()), ...(await scrapeJwtPeer())];
  expect(expressions.flatMap((expression) => findMissing(expression, samples))).toEqual([]);
  // The check itself works: it reports both an unknown label value and an unknown label.
  expect(findMissing({ text: 'rumeur_peers{state="gone"}', shown: ['key'] }, samples)).toHaveLength(2);
});

test.each([
  /^rumeur_messages_received_total\{type="hello"\} [1-9]/m,
  /^rumeur_timer_wakeups_total\{component="anti-entropy"\} [1-9]/m,
])('counts the background activity %s', async (sample) => {
  await eventually('the sample is exported', async () =>
    sample.test(await fetchMetrics(fixture.peers[0] as Peer)),
  );
});

test('exports latencies as summaries, and the replication lag in both directions', async () => {
  const [one, two] = fixture.peers as [Peer, Peer];
  await one.set('country', 'France');
  await eventually('the write is replicated', () => two.get('country'));
  const text = await fetchMetrics(one);
  expect(text).toContain('# TYPE rumeur_write_duration_seconds summary\n');
  expect(text).toContain('# TYPE rumeur_replication_delay_seconds summary\n');
  const quantiles = listCaptures(text, /^rumeur_write_duration_seconds\{quantile="(.*)"\}/gm);
  expect(quantiles).toEqual(['0.5', '0.95', '0.99']);
  const directions = listCaptures(text, /^rumeur_replication_lag_writes\{peer=".+",direction="(.*)"\}/gm);
  expect(directions).toEqual(['in', 'out']);
});
