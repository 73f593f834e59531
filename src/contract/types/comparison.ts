/** What `verify` is to compare. */
export interface VerifyOptions {
  /** The id or url of a linked peer. Default: each linked peer. */
  readonly peer?: string | undefined;
  /** Default: each bucket. */
  readonly bucket?: string | undefined;
}
