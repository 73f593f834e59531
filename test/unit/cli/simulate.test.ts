import { afterEach, beforeEach, describe, expect, jest, test } from '@jest/globals';
import { buildHelp } from '../../../cli/command-parser-and-help.ts';
import { parseExperimentOptions } from '../../../cli/simulate/options.ts';
import { formatReport } from '../../../cli/simulate/report.ts';
import { formatProgress } from '../../../cli/simulate/progress.ts';
import { TransferProgress, TerminalLine } from '../../../cli/import-export/progress.ts';
import { addMesh, buildMeasuredSettings } from '../../../simulator/experiment/cluster-setup.ts';
import { runExperiment } from '../../../simulator/experiment/experiment.ts';
import type { ExperimentProgress } from '../../../simulator/experiment/options.ts';
import { World } from '../../../simulator/world.ts';

const simulate = (written: Record<string, string>) => runExperiment(parseExperimentOptions(written));

describe('simulated topology', () => {
  test('defaults to a full mesh, in which no write is delivered twice', () => {
    const result = simulate({ peers: '8', writes: '16' });
    expect(result).toMatchObject({ links: 28, redundancy: 0, prunes: 0, hops: { mean: 1, max: 1 } });
    expect(formatReport(result)).toMatch(/^8 peers in a mesh of 28 links, 16 writes;/);
  });

  test('uses a full mesh up to gossip.fullMeshMaxPeers + 1 peers, unless --degree is given', () => {
    const getDegree = (written: Record<string, string>) => parseExperimentOptions(written).degree;
    expect(getDegree({ peers: '13' })).toBe('mesh');
    expect(getDegree({ peers: '14' })).toBe(5);
    expect(getDegree({ peers: '13', degree: '7' })).toBe(7);
    const result = simulate({ peers: '8', writes: '2', degree: '3' });
    expect(formatReport(result)).toMatch(
      /^8 peers in a random graph of 12 links, 3 per peer on average, 2 writes;/,
    );
  });
});

describe('redundancy', () => {
  const graph = { peers: '16', degree: '6', writes: '20' };

  test('is reported separately for writes after warm-up', () => {
    const result = simulate({ ...graph, writers: '2' });
    expect(result.grown.writes).toBe(10);
    expect(result.grown.redundancy).toBeLessThan(0.1);
    expect(result.redundancy).toBeGreaterThan(0.5);
    expect(formatReport(result)).toMatch(
      /after warm-up +redundancy 0\.0\d for the 10 writes that followed a peer's first 5/,
    );
  });

  test('is explained when no broadcast tree has formed', () => {
    const result = simulate(graph);
    expect(result.grown).toEqual({ writes: 0, redundancy: null });
    expect(formatReport(result)).toContain('no peer wrote more than 5 times, so no broadcast tree formed');
  });
});

test('only peers that crash and restart send member announcements', () => {
  const announced = ({ messages }: ReturnType<typeof simulate>): number => messages['members'] ?? 0;
  const few = simulate({ peers: '10', crash: '10', writes: '5' });
  const all = simulate({ peers: '10', crash: '100', writes: '5' });
  expect(announced(few)).toBeGreaterThan(0);
  expect(announced(few)).toBeLessThan(announced(all) / 4);
  expect(few.convergenceMs).not.toBeNull();
});

test("all simulated peers share one copy of a member's announced vectors", () => {
  const world = new World(1);
  addMesh(world, 4, () => ({ durable: true, settings: buildMeasuredSettings(world, { kind: 'tree' }) }));
  world.peers[0]?.set('key', 'value');
  world.run(12_000);
  const [first, ...others] = world.peers.slice(1);
  const subject = world.peers[0]?.replica.core.self.peer;
  const getAnnouncedVectors = (peer: typeof first) => {
    const records = [...(peer?.replica.members.all() ?? [])];
    return records.find((record) => record.peer === subject)?.vectors;
  };
  const shared = getAnnouncedVectors(first);
  const [firstVector] = new Map(shared).values();
  expect(firstVector?.count()).toBe(1);
  for (const peer of others) expect(getAnnouncedVectors(peer)).toBe(shared);
});

describe('progress', () => {
  test('increases throughout the run and reports each stage', () => {
    const seen: ExperimentProgress[] = [];
    const options = parseExperimentOptions({ peers: '4', writes: '4', crash: '25' });
    runExperiment(options, (now) => seen.push(now));
    const shares = seen.map(({ share }) => share);
    expect(shares).toEqual([...shares].sort((a, b) => a - b));
    const stages = new Set(seen.map(({ stage }) => stage));
    expect([...stages]).toEqual(['forming', 'writing', 'settling']);
    expect(Math.max(...shares)).toBeLessThanOrEqual(1);
    expect(new Set(shares).size).toBeGreaterThan(100);
  });

  test('includes the remaining time when it is known', () => {
    expect(formatProgress({ stage: 'writing', share: 0.432, virtualMs: 13_940 }, 10)).toBe(
      '43.2%, writes and faults, at 13.9 s of virtual time, 14 s left',
    );
    expect(formatProgress({ stage: 'forming', share: 0.05, virtualMs: 5000 }, 2)).toBe(
      '5.0%, forming the cluster, at 5.0 s of virtual time',
    );
  });
});

describe('on a terminal', () => {
  const { stderr } = process;
  const wasTTY = stderr.isTTY;
  let written = '';

  beforeEach(() => {
    written = '';
    stderr.isTTY = true;
    jest.spyOn(stderr, 'write').mockImplementation((text) => {
      written += String(text);
      return true;
    });
  });

  afterEach(() => {
    jest.restoreAllMocks();
    stderr.isTTY = wasTTY;
  });

  test('the progress display leaves the terminal settings alone, so that Ctrl-C cannot leave them changed', () => {
    const progress = new TransferProgress({ label: 'import', total: 10 });
    progress.update(5, 5);
    new TerminalLine('simulate').show(() => 'half of it');
    expect(written).toContain('half of it');
    expect(written).toContain('import');
    // The escape sequence `[?25l` would hide the cursor, and `[?7l` would disable line wrapping.
    expect(written).not.toMatch(/\[\?(25|7)l/);
    progress.end();
  });
});

test('help states the range of every numeric option', async () => {
  const help = (await buildHelp('simulate')).replaceAll(/\s+/g, ' ');
  for (const range of ['2 to 10000', '1 to 64', '0 to 90', '0 to 100', 'up to 60m', '1 to 10000']) {
    expect(help).toContain(range);
  }
  expect(help).toContain('a full mesh up to 13 peers, else 5');
});
