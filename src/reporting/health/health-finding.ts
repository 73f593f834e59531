import type { HealthState } from './health-state.ts';

/** The action that the console offers for a finding. */
export type Remedy =
  | { readonly do: 'heal' }
  | { readonly do: 'start' | 'inspect'; readonly peer: string }
  | { readonly do: 'resolve' | 'place'; readonly bucket: string };

export interface HealthFinding {
  readonly state: HealthState;
  /** As in `doctor`. Absent if the finding is not a problem. */
  readonly severity?: 'error' | 'warning' | undefined;
  readonly sentence: string;
  readonly detail: string;
  /** What the operator should do, including the command to run. */
  readonly hint?: string | undefined;
  readonly remedy?: Remedy | undefined;
}

/** The codes of health checks that `doctor` reports as errors. The console does not load its whole table. */
const ERROR_CODES: ReadonlySet<string> = new Set([
  'NO_LEADER',
  'PARTITION',
  'PEER_READ_ONLY',
  'PEER_UNREACHABLE',
  'TRANSACTION_STUCK',
  'BUCKET_MISMATCH',
  'DATA_DIFFERS',
  'CLOCK_OFFSET',
  'WRITES_FAIL',
  'CONNECTOR_FAILING',
  'CONNECTOR_STOPPED',
]);

export const getSeverity = (code: string): 'error' | 'warning' =>
  ERROR_CODES.has(code) ? 'error' : 'warning';
