/** The time limit of each wait within a step. A step that exceeds it fails, and the caller repeats it. */
export const MAX_STEP_WAIT_MS = 2_000;

export interface DecommissionStep {
  readonly description: string;
  /** Resolves only when the step is complete. */
  readonly run: () => Promise<unknown>;
}
