import Table from 'cli-table3';
import { type Cost, countLinks } from './write-cost.js';
import type { ClusterOptions } from './options.js';
import type { CostComparison, Memory, Results, FaultResult } from './run.js';

/** The simulator's results for the phases that it can replay. */
export interface Predictions {
  calm?: Cost;
  churn?: Cost;
}

type Row = [what: string, found: string];

/** Formats the results as text tables. */
export function formatReport(options: ClusterOptions, results: Results, predictions: Predictions): string {
  const { peers, storage, seed } = options;
  const table = new Table({ style: { head: [], border: [] } });
  table.push(
    ['peers', `${peers}, storage ${storage}, one seed peer each; random seed ${seed}`],
    ...joinRows(peers, results),
    ...faultRows('a peer stalled for 5 s', results.stalled),
    ...faultRows('a peer that runs 15% of the time', results.slow),
    ...churnRows(results.churn),
    ...endRows(results),
  );
  const costs = [
    costTable('calm', results.calm, predictions.calm),
    costTable('while half of them are killed', results.churn, predictions.churn),
  ];
  return [table.toString(), ...costs].filter((text) => text !== '').join('\n');
}

function joinRows(peers: number, { joinedMs = NaN, formedMs = NaN, first, idle }: Results): Row[] {
  const rows: Row[] = [
    ['all started', `in ${seconds(joinedMs)}`],
    ['full mesh, one link per pair', `${seconds(formedMs)} after the last peer started`],
  ];
  if (first) {
    const { writes = 0, pushesReceived = 0, pushesDuplicate = 0 } = first;
    const needed = writes * (peers - 1);
    rows.push([
      'the first writes',
      `${writes}: ${pushesReceived} pushes received, ${needed} required, ${pushesDuplicate} duplicates`,
    ]);
  }
  if (idle) {
    rows.push([
      'idle traffic',
      `${Math.round(idle.bytesPerLinkAndSecond)} bytes/s per link, over ${Math.round(idle.seconds)} s`,
    ]);
  }
  return rows;
}

function faultRows(what: string, trouble: FaultResult | undefined): Row[] {
  if (!trouble) return [];
  return [
    [
      what,
      trouble.reports.length === 0
        ? 'no peer reported as suspect or down'
        : wrapped(summarizeReports(trouble.reports)),
    ],
    ['  events in all logs', eventsText(trouble.events)],
  ];
}

/** Counts the peers that made each distinct failure report. */
function summarizeReports(reports: readonly string[]): string {
  const counts = new Map<string, number>();
  for (const line of reports) {
    const about = line.split(' reports ')[1] ?? line;
    counts.set(about, (counts.get(about) ?? 0) + 1);
  }
  return [...counts].map(([about, count]) => `${about} (by ${count})`).join(', ');
}

function churnRows(churn: Results['churn']): Row[] {
  if (!churn) return [];
  return [
    ['kill -9 and restart', `${churn.kills} times`],
    ['converged', `${seconds(churn.equalMs)} after the last restart`],
    ['full mesh again', `${seconds(churn.formedMs)} after the last restart`],
    ['round trip of the slow link', `${churn.slowLinkMs ?? '?'} ms`],
    [
      'reported down or suspect at the end',
      churn.downAtEnd.length === 0 ? 'none' : wrapped(summarizeReports(churn.downAtEnd)),
    ],
    [
      'mean memory of the peers that were never killed, over time',
      wrapped(churn.memory.map(memoryText).join(', ')),
    ],
    [
      '  maximum of any peer',
      wrapped(churn.memory.map(({ ownMax }) => `${megabytes(ownMax)} MB`).join(', ')),
    ],
    ['  events in all logs', eventsText(churn.events)],
  ];
}

function endRows({ acknowledged = 0, unanswered = 0, refused = {}, lost = [], errors = [] }: Results): Row[] {
  return [
    ['writes', `${acknowledged} acknowledged, ${unanswered} unanswered, refused: ${eventsText(refused)}`],
    ['acknowledged and lost', lost.length === 0 ? 'none' : `${lost.length}: ${lost.slice(0, 3).join('; ')}`],
    ['errors in the logs', errors.length === 0 ? 'none' : wrapped(errors.slice(0, 3).join(' | '))],
  ];
}

function costTable(when: string, found: CostComparison | undefined, predicted: Cost | undefined): string {
  if (!found || !predicted) return '';
  const { peers, busyMs } = found.course;
  const links = countLinks(peers);
  const table = new Table({ head: [when, 'real', 'simulator', 'ratio'], style: { head: [], border: [] } });
  const add = (name: string, of: (cost: Cost) => number): void => {
    const real = of(found.real);
    const simulated = of(predicted);
    table.push([
      name,
      number(real),
      number(simulated),
      simulated === 0 ? '-' : (real / simulated).toFixed(2),
    ]);
  };
  add('writes', ({ writes }) => writes);
  add('pushes received per required push', ({ redundancy }) => redundancy);
  add('duplicates per write', ({ duplicates }) => duplicates);
  add('haves per write', ({ haves }) => haves);
  add('haves per write and link', ({ haves }) => haves / links);
  add('grafts per write', ({ grafts }) => grafts);
  add('prunes per write', ({ prunes }) => prunes);
  add('entries by anti-entropy per write', ({ byDeltas }) => byDeltas);
  add('bytes per write', ({ bytes }) => bytes);
  table.push(['half of a round trip, ms', number(busyMs), number(busyMs), '-']);
  return table.toString();
}

const number = (value: number): string =>
  value === 0 || value >= 100 ? String(Math.round(value)) : value.toPrecision(3);

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

const memoryText = ({ ownMean }: Memory): string => `${megabytes(ownMean)} MB`;

const megabytes = (bytes: number): number => Math.round(bytes / 2 ** 20);

function eventsText(counts: Record<string, number>): string {
  const all = Object.entries(counts).sort(([, a], [, b]) => b - a);
  return all.length === 0 ? 'none' : wrapped(all.map(([name, count]) => `${name} ${count}`).join(', '));
}

/** Wraps text so that the table fits a terminal. */
const wrapped = (text: string): string => text.replace(/(.{50,70}?)[ ,] ?/g, '$1\n');
