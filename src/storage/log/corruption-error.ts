/** The log does not hold what was written to it: this life of the store is over. */
export class DamagedLog extends Error {
  /** Where that shows first, as far as it is known. */
  readonly place: { readonly file: string; readonly at: number } | undefined;

  constructor(what: string, file?: string, at = 0) {
    super(what);
    this.place = file === undefined ? undefined : { file, at };
    this.name = 'DamagedLog';
  }
}
