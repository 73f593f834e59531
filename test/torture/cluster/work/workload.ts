import type { Choices } from '../choices.ts';

/** The model ignores the keys with this prefix. The peers and the readers must still agree on them. */
export const UNMODELLED_PREFIX = 'load/';

/** The JSON text of each value, by bucket name and key. */
export type ClusterContents = ReadonlyMap<string, ReadonlyMap<string, string>>;

/** One use of the cluster by the application. A workload records its writes in the models of the buckets. */
export interface ClusterWorkload {
  /** Whether the workload hardly pauses during a backup, so that the backup meets a call in flight. */
  readonly racesBackups?: boolean;
  /** A workload with its own choices draws none from a step, so adding it changes no step of a known seed. */
  readonly ownChoices?: Choices;
  /** Makes a few calls. It runs in a loop, except during checkpoints. */
  work?(choose: Choices): Promise<void>;
  /** Compares the workload's own state with the database. A checkpoint repeats it until it finds nothing. */
  findViolations?(contents: ClusterContents): string[] | Promise<string[]>;
  /** Runs after each successful checkpoint. */
  settle?(contents: ClusterContents): void;
  /** Ends all background activity. */
  stop?(): Promise<void>;
}
