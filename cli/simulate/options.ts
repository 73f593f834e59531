import type { ExperimentOptions } from '../../simulator/experiment/options.js';
import type { RumeurError } from '../../src/model/base/errors.js';
import { usageError, parseInteger } from '../command.js';
import { parseDuration } from '../format/units.js';

/** As commander gives them: text, or nothing. */
type RawOptions = Readonly<Record<string, unknown>>;

const EXAMPLES: Readonly<Record<string, string>> = { partition: '500ms, 30s or 2m', delay: '5ms or 100ms' };
const MAX_PARTITION_MS = 3_600_000;
/** Beyond, links end as nobody answers pings in time. */
const MAX_DELAY_MS = 2000;
/** Peers times writes: each arrival is remembered, 5 bytes. */
const MAX_ARRIVALS = 10_000_000;
/** With the usual `gossip.fullMeshMaxPeers`, 50 other peers, all are linked to all up to here. */
export const MAX_MESH_PEERS = 51;
/** Links of a peer in a random graph, on average. */
const DEFAULT_DEGREE = 5;

/** @throws RumeurError `ARGUMENT_INVALID` */
export function parseExperimentOptions(written: RawOptions): ExperimentOptions {
  const peers = parseIntegerOption(written, 'peers', 10, 2, 10_000);
  const writes = parseIntegerOption(written, 'writes', 100, 1, 10_000);
  if (peers * writes > MAX_ARRIVALS) {
    const most = Math.floor(MAX_ARRIVALS / peers);
    throw invalidOptionError(`--writes ${writes} is too much for ${peers} peers: at most ${most}`);
  }
  return {
    peers,
    degree: parseDegree(written, peers),
    writers: parseIntegerOption(written, 'writers', peers, 1, peers),
    loss: parseIntegerOption(written, 'loss', 0, 0, 90),
    crash: parseIntegerOption(written, 'crash', 0, 0, 100),
    partitionMs: parseDurationOption(written, 'partition', MAX_PARTITION_MS) ?? 0,
    delayMs: parseDurationOption(written, 'delay', MAX_DELAY_MS) ?? null,
    writes,
    seed: parseIntegerOption(written, 'seed', 1, 0, Number.MAX_SAFE_INTEGER),
  };
}

/** What a user would have: a mesh, where there are so few peers that they form one. */
function parseDegree(written: RawOptions, peers: number): number | 'mesh' {
  if (written['degree'] === undefined) return peers <= MAX_MESH_PEERS ? 'mesh' : DEFAULT_DEGREE;
  const degree = parseIntegerOption(written, 'degree', DEFAULT_DEGREE, 1, 64);
  if (degree < peers) return degree;
  throw invalidOptionError(
    `--degree ${degree} is too much for ${peers} peers: each has at most ${peers - 1} others`,
  );
}

function parseIntegerOption(
  written: RawOptions,
  name: string,
  byDefault: number,
  least: number,
  most: number,
): number {
  const text = written[name];
  return text === undefined ? byDefault : parseInteger('simulate', `--${name}`, text, least, most);
}

/** `500ms`, `30s`, `2m` */
function parseDurationOption(written: RawOptions, name: string, maxMs: number): number | undefined {
  const text = written[name];
  if (text === undefined) return undefined;
  const millis = parseDuration(text);
  if (millis !== undefined && millis <= maxMs) return millis;
  const most = maxMs < 60_000 ? `${maxMs / 1000}s` : `${maxMs / 60_000}m`;
  throw invalidOptionError(
    `--${name} ${JSON.stringify(text)} is not a time up to ${most}, such as ${EXAMPLES[name]}`,
  );
}

const invalidOptionError = (message: string): RumeurError => usageError('simulate', message);
