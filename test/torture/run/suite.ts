/** A failed check. */
export interface Problem {
  /** A stable label, such as `lost`, `hang` or `sync-retried`. */
  readonly kind: string;
  readonly text: string;
}

/** The result of one case. */
export interface CaseResult {
  readonly id: string;
  /** The row of the report in which this case is counted. */
  readonly group: string;
  /** A short label, such as `kept` or `rejected`. */
  readonly outcome: string;
  readonly problems: readonly Problem[];
}

/** The inputs that every suite gets. */
export interface SuiteContext {
  /** A temporary folder, removed after the run. */
  readonly folder: string;
  readonly seed: number;
  /** The folder for the images, traces and logs of failed cases. */
  readonly keep: string;
}

/** A suite that is ready to run. */
export interface OpenSuite {
  /** All case ids, in order. The same seed gives the same ids. */
  readonly cases: readonly string[];
  /**
   * Maximum number of cases per call to `run`. If the test run is stopped, each worker loses the results of
   * at most this many cases.
   */
  readonly chunk: number;
  /** Runs the cases in order, and yields each result as soon as it is known. */
  run(ids: readonly string[]): AsyncIterable<CaseResult>;
  close(): Promise<void>;
}

/** A suite of torture tests for one kind of fault. */
export interface Suite {
  readonly name: string;
  /** A description for `--help` and the report. */
  readonly about: string;
  /** Required Debian packages. */
  readonly tools: readonly string[];
  /**
   * The default number of cases to run. For a suite with a fixed list of cases, the number is only an upper
   * bound.
   */
  readonly count: number;
  /** Number of chunks (groups of cases) that may run in parallel. */
  readonly workers: number;
  open(context: SuiteContext, count: number): Promise<OpenSuite>;
}

/** Larger than any number of cases, so that two runs share no seed. */
export const SEEDS_PER_RUN = 1_000_003;

/** Returns the case ids `1` to `count`. */
export const numbered = (count: number): string[] => Array.from({ length: count }, (_, i) => String(i + 1));
