/** How a peer, a key or the whole cluster is. Each has a form of its own beside its colour. */
export type HealthState = 'sync' | 'idle' | 'behind' | 'down' | 'both' | 'cut' | 'fault';
