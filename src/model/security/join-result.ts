/** The cluster that a peer has joined. */
export interface JoinResult {
  cluster: string;
  /** The name under which the cluster has admitted this peer. */
  name: string;
  /** The names of the other members, starting with the inviting peer. */
  members: string[];
  /** The address of the inviting peer. This peer keeps connecting to that address after the join. */
  url: string;
  /** The buckets in the inviting peer's config. */
  buckets: Record<string, unknown>;
  /** The labels that the invitation gave this peer. */
  labels: Record<string, string>;
}
