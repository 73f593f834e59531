import type { ExperimentOptions } from '../../simulator/experiment/options.js';
import type { RumeurError } from '../../src/model/base/errors.js';
import { misuse, wholeNumber } from '../command.js';
import { millisOf } from '../format/units.js';

/** As commander gives them: text, or nothing. */
type Written = Readonly<Record<string, unknown>>;

const EXAMPLES: Readonly<Record<string, string>> = { partition: '500ms, 30s or 2m', delay: '5ms or 100ms' };
const LONGEST_PARTITION_MS = 3_600_000;
/** Beyond, links end as nobody answers pings in time. */
const LONGEST_DELAY_MS = 2000;
/** Peers times writes: each arrival is remembered, 5 bytes. */
const MOST_ARRIVALS = 10_000_000;
/** With the usual `gossip.fullMeshMaxPeers`, 50 other peers, all are linked to all up to here. */
export const MOST_IN_MESH = 51;
/** Links of a peer in a random graph, on average. */
const USUAL_DEGREE = 5;

/** @throws RumeurError `ARGUMENT_INVALID` */
export function experimentOptions(written: Written): ExperimentOptions {
  const peers = whole(written, 'peers', 10, 2, 10_000);
  const writes = whole(written, 'writes', 100, 1, 10_000);
  if (peers * writes > MOST_ARRIVALS) {
    const most = Math.floor(MOST_ARRIVALS / peers);
    throw invalid(`--writes ${writes} is too much for ${peers} peers: at most ${most}`);
  }
  return {
    peers,
    degree: degreeOf(written, peers),
    writers: whole(written, 'writers', peers, 1, peers),
    loss: whole(written, 'loss', 0, 0, 90),
    crash: whole(written, 'crash', 0, 0, 100),
    partitionMs: duration(written, 'partition', LONGEST_PARTITION_MS) ?? 0,
    delayMs: duration(written, 'delay', LONGEST_DELAY_MS) ?? null,
    writes,
    seed: whole(written, 'seed', 1, 0, Number.MAX_SAFE_INTEGER),
  };
}

/** What a user would have: a mesh, where there are so few peers that they form one. */
function degreeOf(written: Written, peers: number): number | 'mesh' {
  if (written['degree'] === undefined) return peers <= MOST_IN_MESH ? 'mesh' : USUAL_DEGREE;
  const degree = whole(written, 'degree', USUAL_DEGREE, 1, 64);
  if (degree < peers) return degree;
  throw invalid(`--degree ${degree} is too much for ${peers} peers: each has at most ${peers - 1} others`);
}

function whole(written: Written, name: string, byDefault: number, least: number, most: number): number {
  const text = written[name];
  return text === undefined ? byDefault : wholeNumber('simulate', `--${name}`, text, least, most);
}

/** `500ms`, `30s`, `2m` */
function duration(written: Written, name: string, mostMs: number): number | undefined {
  const text = written[name];
  if (text === undefined) return undefined;
  const millis = millisOf(text);
  if (millis !== undefined && millis <= mostMs) return millis;
  const most = mostMs < 60_000 ? `${mostMs / 1000}s` : `${mostMs / 60_000}m`;
  throw invalid(`--${name} ${JSON.stringify(text)} is not a time up to ${most}, such as ${EXAMPLES[name]}`);
}

const invalid = (message: string): RumeurError => misuse('simulate', message);
