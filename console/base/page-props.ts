import type { ClusterStatus } from '../../src/contract/types/diagnostics.js';
import type { Client } from './client.js';
import type { ConsoleRoute } from './route.js';

/** What each page gets. */
export interface PageProps {
  readonly route: ConsoleRoute;
  /** The peer that the console talks to, and what it has last told of all. */
  readonly client: Client;
  readonly clusterStatus: ClusterStatus;
}
