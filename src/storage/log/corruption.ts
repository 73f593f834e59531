/** The log does not contain what was written to it. The store must be reopened and salvaged. */
export class CorruptionError extends Error {
  /** Where that shows first, as far as it is known. */
  readonly place: { readonly file: string; readonly at: number } | undefined;

  constructor(what: string, file?: string, at = 0) {
    super(what);
    this.place = file === undefined ? undefined : { file, at };
    this.name = 'CorruptionError';
  }
}

/** Routes the read errors of lazily loaded frames to the current owner of the log. */
export class CorruptionHandler {
  /** Returns the error to throw. The default, before the log has an owner, returns its argument. */
  handle: (error: unknown) => unknown = (error) => error;

  raise(error: unknown): never {
    throw this.handle(error);
  }
}
