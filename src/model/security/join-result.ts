/** What a peer has become a member of. */
export interface JoinResult {
  cluster: string;
  /** The names of the others, who has invited first. */
  members: string[];
  /** Where that one is reached: it is dialled from now on. */
  url: string;
  /** Those of its config. */
  buckets: Record<string, unknown>;
}
