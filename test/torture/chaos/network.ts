/** The ways to break the link between two peers. */
export type LinkFault =
  /** Open connections are closed immediately, and new ones are refused. */
  | 'broken'
  /** Traffic is dropped silently, so links stay half-open. */
  | 'silent'
  /** Traffic from the first peer to the second is dropped. The other direction still works. */
  | 'one-way';

/** The network between the peers, which are identified by their slot numbers 0, 1, 2, ... */
export interface Network {
  readonly kind: 'proxies' | 'namespaces';
  /** The link faults that this network supports. */
  readonly linkFaults: readonly LinkFault[];
  /** Returns the network-specific part of a peer's config. */
  getConfig(slot: number): {
    port: number;
    host?: string;
    security?: { mode: 'off' };
    peers: (number | string)[];
  };
  /** Returns the command prefix that runs a peer inside this network. */
  getLauncher(slot: number): readonly string[];
  /** Breaks the link between two peers, replacing any earlier fault on it. */
  breakLink(from: number, to: number, how: LinkFault): Promise<void>;
  /** Restores the link between two peers. */
  heal(a: number, b: number): Promise<void>;
  close(): Promise<void>;
}

/** Returns all pairs of `count` slots, the lower number first. */
export function listPairs(count: number): [low: number, high: number][] {
  const pairs: [number, number][] = [];
  for (let high = 1; high < count; high++) {
    for (let low = 0; low < high; low++) pairs.push([low, high]);
  }
  return pairs;
}
