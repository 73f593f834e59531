/** What the soak test measures, and how it decides that a measure has levelled off. */

/** The resources that one process uses after a garbage collection. */
export interface ResourceUsage {
  /** The JavaScript heap and the array buffers, without `codeMiB`. */
  readonly heapMiB: number;
  /** Bytecode, machine code and their metadata. They grow while V8 optimizes the functions that run rarely. */
  readonly codeMiB: number;
  /** The whole data directory. */
  readonly diskMiB: number;
  readonly descriptors: number;
  readonly timers: number;
}

export interface SoakSample extends ResourceUsage {
  readonly peer: string;
  readonly minute: number;
  /** The size of each table that is not empty. It helps to find the cause of a growth. */
  readonly tables: Readonly<Record<string, number>>;
}

export interface SoakMeasure {
  readonly field: keyof ResourceUsage;
  readonly title: string;
  /** How far the mean of the last third of the run may exceed the mean of the middle third. */
  readonly allowance: number;
}

export const MEASURES: readonly SoakMeasure[] = [
  { field: 'heapMiB', title: 'Heap and buffers, MiB', allowance: 1 },
  { field: 'diskMiB', title: 'Data directory, MiB', allowance: 0.25 },
  { field: 'descriptors', title: 'File descriptors', allowance: 2 },
  { field: 'timers', title: 'Timers', allowance: 2 },
  { field: 'codeMiB', title: 'Compiled code, MiB', allowance: 1 },
];

interface SoakVerdict extends SoakMeasure {
  readonly peer: string;
  readonly middle: number;
  readonly last: number;
  readonly isLevel: boolean;
}

export const listSampledPeers = (samples: readonly SoakSample[]): string[] => [
  ...new Set(samples.map(({ peer }) => peer)),
];

/**
 * Compares the last two thirds of a run. The histories of fixed size fill during the first third. Compaction
 * and those histories cause sawtooth curves, so only the means of several cycles are comparable.
 */
export function judgeSamples(samples: readonly SoakSample[], minutes: number): SoakVerdict[] {
  const computeMean = (peer: string, { field }: SoakMeasure, third: number): number => {
    const ofPeer = samples.filter((sample) => sample.peer === peer);
    const selected = ofPeer.filter(({ minute }) => Math.ceil((3 * minute) / minutes) === third);
    return selected.reduce((sum, sample) => sum + sample[field], 0) / selected.length;
  };
  return MEASURES.flatMap((measure) =>
    listSampledPeers(samples).map((peer) => {
      const middle = computeMean(peer, measure, 2);
      const last = computeMean(peer, measure, 3);
      return { ...measure, peer, middle, last, isLevel: last - middle <= measure.allowance };
    }),
  );
}

/** Returns a Markdown table. */
export function formatVerdicts(verdicts: readonly SoakVerdict[]): string {
  const rows = verdicts.map(({ title, peer, middle, last, allowance, isLevel }) => {
    const cells = [title, peer, middle.toFixed(2), last.toFixed(2), allowance, isLevel ? 'yes' : '**no**'];
    return `| ${cells.join(' | ')} |`;
  });
  const header = '| Measure | Peer | Middle third | Last third | Allowed growth | Level |';
  return [header, '|---|---|---|---|---|---|', ...rows].join('\n');
}
