/** The health of a peer, a key or the cluster. Each state has its own icon shape as well as a colour. */
export type HealthState = 'sync' | 'idle' | 'behind' | 'down' | 'conflict' | 'cut' | 'fault';
