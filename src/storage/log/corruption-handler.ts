/** Raised by whoever reads the log and does not find what was written there. */
export class Alarm {
  /** What is done about it, and what the reader gets to see. As long as nothing stands on the log: the error itself. */
  heed: (error: unknown) => unknown = (error) => error;

  raise(error: unknown): never {
    throw this.heed(error);
  }
}
