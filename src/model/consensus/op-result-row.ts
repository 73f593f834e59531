/** The result of one op. */
export interface OpResultRow {
  readonly found: boolean;
  /** The version (`writerId.seq`) of the write. Absent, like `timestamp`, if nothing was written. */
  readonly version?: string;
  readonly timestamp?: string;
  /** The new value of a counter, or the number of set members that were added or removed. */
  readonly sum?: number;
  /** When the counter expires, in milliseconds since 1970. Present only after an increment. */
  readonly expiresAt?: number;
}
