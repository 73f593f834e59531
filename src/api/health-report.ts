/** What is wrong with a peer, in a few words; `undefined` where nothing is. */
export interface Health {
  /** A restart would help. Neither lost neighbours nor a full disk are a reason. */
  readonly life: string | undefined;
  /** Nothing can be read. */
  readonly store: string | undefined;
  /** What the others have has not come yet, since this peer was started; or a full heap has paused replication. */
  readonly sync: string | undefined;
}
