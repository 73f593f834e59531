import type { ExperimentOptions } from '../../simulator/experiment/options.ts';
import type { RumeurError } from '../../src/model/base/errors.ts';
import { usageError, parseInteger } from '../command.ts';
import { parseDuration } from '../parse-duration.ts';
import { MINUTE_MS } from '../../src/model/base/time-units.ts';

/** Options as commander returns them: strings, or `undefined`. */
type RawOptions = Readonly<Record<string, unknown>>;

const EXAMPLES: Readonly<Record<string, string>> = { partition: '500ms, 30s or 2m', delay: '5ms or 100ms' };
const MAX_PARTITION_MS = 3_600_000;
/** The maximum link delay. With a longer delay, pings would time out and links would close. */
const MAX_DELAY_MS = 2000;
/**
 * The maximum value of peers × writes. The simulator stores 5 bytes for each arrival of a write at a peer.
 */
const MAX_ARRIVALS = 10_000_000;
/**
 * The largest cluster that forms a full mesh by default. This is one more than the default of
 * `gossip.fullMeshMaxPeers` (12), because that setting does not count the local peer.
 */
const MAX_MESH_PEERS = 13;
/** The average number of links per peer in a random graph. */
const DEFAULT_DEGREE = 5;

/** @throws RumeurError `ARGUMENT_INVALID` */
export function parseExperimentOptions(options: RawOptions): ExperimentOptions {
  const peers = parseIntegerOption(options, 'peers', { fallback: 10, min: 2, max: 10_000 });
  const writes = parseIntegerOption(options, 'writes', { fallback: 100, min: 1, max: 10_000 });
  if (peers * writes > MAX_ARRIVALS) {
    const max = Math.floor(MAX_ARRIVALS / peers);
    throw invalidOptionError(`--writes ${writes} is too large for ${peers} peers: the maximum is ${max}`);
  }
  return {
    peers,
    degree: parseDegree(options, peers),
    writers: parseIntegerOption(options, 'writers', { fallback: peers, min: 1, max: peers }),
    loss: parseIntegerOption(options, 'loss', { fallback: 0, min: 0, max: 90 }),
    crash: parseIntegerOption(options, 'crash', { fallback: 0, min: 0, max: 100 }),
    partitionMs: parseDurationOption(options, 'partition', MAX_PARTITION_MS) ?? 0,
    delayMs: parseDurationOption(options, 'delay', MAX_DELAY_MS) ?? null,
    writes,
    seed: parseIntegerOption(options, 'seed', { fallback: 1, min: 0, max: Number.MAX_SAFE_INTEGER }),
  };
}

/** Defaults to a full mesh if a real cluster of this size would form one. */
function parseDegree(options: RawOptions, peers: number): number | 'mesh' {
  if (options['degree'] === undefined) return peers <= MAX_MESH_PEERS ? 'mesh' : DEFAULT_DEGREE;
  const degree = parseIntegerOption(options, 'degree', { fallback: DEFAULT_DEGREE, min: 1, max: 64 });
  if (degree < peers) return degree;
  throw invalidOptionError(
    `--degree ${degree} is too large for ${peers} peers: a peer can have at most ${peers - 1} neighbours`,
  );
}

function parseIntegerOption(
  options: RawOptions,
  name: string,
  { fallback, min, max }: { fallback: number; min: number; max: number },
): number {
  const text = options[name];
  return text === undefined ? fallback : parseInteger('simulate', `--${name}`, text, min, max);
}

function parseDurationOption(options: RawOptions, name: string, maxMs: number): number | undefined {
  const text = options[name];
  if (text === undefined) return undefined;
  const millis = parseDuration(text);
  if (millis !== undefined && millis <= maxMs) return millis;
  const max = maxMs < MINUTE_MS ? `${maxMs / 1000}s` : `${maxMs / MINUTE_MS}m`;
  throw invalidOptionError(
    `--${name} must be a duration up to ${max}, such as ${EXAMPLES[name]}, got ${JSON.stringify(text)}`,
  );
}

const invalidOptionError = (message: string): RumeurError => usageError('simulate', message);
