import type { ExperimentResult } from '../../simulator/experiment/options.ts';
import { TREE_WARM_UP_WRITES } from '../../simulator/experiment/measurement-window.ts';
import { colors } from '../format/colors.ts';
import { formatTable } from '../format/table.ts';
import { MINUTE_MS } from '../../src/model/base/time-units.ts';
import { formatSize } from '../../src/reporting/format.ts';

/** The width of a full bar, in columns. */
const WIDTH = 40;
/** A lower redundancy needs no explanation. */
const NOTABLE_REDUNDANCY = 0.1;

export function formatReport(result: ExperimentResult): string {
  const { options, convergenceMs, writes, hops, redundancy, duplicates, byDeltas } = result;
  const { grafts, prunes, bytes, minBytes, bytesPerPeer, spread } = result;
  const { loss, crash, partitionMs, seed } = options;
  const faults = [
    `${loss}% of broadcast messages lost`,
    `${crash}% of peers crash`,
    partitionMs > 0 ? `split in two for ${formatTime(partitionMs)}` : 'no partition',
  ];
  const { medianMs, p99Ms, maxMs } = result.lastPeer;
  const rows = [
    [
      'converged',
      convergenceMs === null
        ? 'not within 10 min'
        : `${formatTime(convergenceMs)} after the last write or fault`,
    ],
    [
      'last peer',
      `received a write after ${formatTime(medianMs)} (median), ${formatTime(p99Ms)} (p99), ${formatTime(maxMs)} (max)`,
    ],
    [
      'hops',
      `${hops.mean.toFixed(1)} on average, ${hops.last.toFixed(1)} to the last peer, ${hops.max} at most`,
    ],
    [
      'redundancy',
      `${redundancy.toFixed(2)} (received / needed - 1): ${duplicates} duplicates; ${(100 * byDeltas).toFixed(1)}% arrived by anti-entropy`,
    ],
    ...formatWarmRows(result),
    ['messages', formatMessages(result)],
    ['tree', `${grafts} grafts, ${prunes} prunes`],
    ['sent', `${formatSize(bytes)}, ${compareWithMinimum(bytes, minBytes)}`],
    ['sent per peer', `${formatSize(bytesPerPeer.mean)} on average, ${formatSize(bytesPerPeer.max)} at most`],
  ];
  const title = `${formatGraph(result)}, ${writes} writes; ${faults.join(', ')}; seed ${seed}\n`;
  // The first line of the table is its empty header.
  const tableLines = formatTable(['', ''], rows).split('\n').slice(1);
  const lines = [title, ...tableLines];
  if (spread.length > 0) {
    lines.push(colors.bold('share of peers that had received a write, by time since the write'));
  }
  for (const { afterMs, share } of spread) lines.push(formatBar(afterMs, share));
  return `${lines.join('\n')}\n`;
}

/** Example: `30.1 per write: 24.0 push, 5.1 have, 1.0 others` */
function formatMessages({ messages, writes }: ExperimentResult): string {
  const all = Object.values(messages).reduce((sum, count) => sum + count, 0);
  const each = (count: number): string => (count / Math.max(1, writes)).toFixed(1);
  const { push = 0, have = 0 } = messages;
  return `${each(all)} per write: ${each(push)} push, ${each(have)} have, ${each(all - push - have)} others`;
}

function formatGraph({ options: { peers, degree }, links }: ExperimentResult): string {
  if (degree === 'mesh') return `${peers} peers in a mesh of ${links} links`;
  return `${peers} peers in a random graph of ${links} links, ${degree} per peer on average`;
}

/**
 * Reports the redundancy of the writes made after warm-up. A peer's writes are flooded until its broadcast
 * tree has formed. In a large cluster, few peers write often enough for their trees to form. A figure that
 * included the warm-up writes would therefore mostly measure flooding.
 */
function formatWarmRows({ grown, redundancy, options }: ExperimentResult): string[][] {
  if (grown.redundancy !== null) {
    const share = grown.redundancy.toFixed(2);
    return [
      [
        'after warm-up',
        `redundancy ${share} for the ${grown.writes} writes that followed a peer's first ${TREE_WARM_UP_WRITES}`,
      ],
    ];
  }
  if (redundancy < NOTABLE_REDUNDANCY || options.degree === 'mesh') return [];
  const cause = `no peer wrote more than ${TREE_WARM_UP_WRITES} times, so no broadcast tree formed and redundancy is close to that of flooding`;
  return [
    ['after warm-up', cause],
    ['', 'use more --writes and fewer --writers to measure the steady state'],
  ];
}

function formatBar(afterMs: number, share: number): string {
  const filled = Math.round(share * WIDTH);
  // Round down, so that 100% means all peers.
  const percent = Math.floor(share * 1000) / 10;
  const bar = '█'.repeat(filled).padEnd(WIDTH, '·');
  return `${formatTime(afterMs).padStart(8)}  ${bar} ${percent.toFixed(1)}%`;
}

function formatTime(millis: number): string {
  if (millis < 1000) return `${Math.round(millis)} ms`;
  return millis < MINUTE_MS ? `${(millis / 1000).toFixed(1)} s` : `${(millis / MINUTE_MS).toFixed(1)} min`;
}

const compareWithMinimum = (bytes: number, minBytes: number): string =>
  minBytes === 0 ? 'with 0 bytes as the minimum' : `${(bytes / minBytes).toFixed(1)} times the minimum`;
