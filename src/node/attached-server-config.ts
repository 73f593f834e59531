import type { ConfigInput } from '../config/config.ts';

/**
 * A `node:http` or `node:https` server. The properties below distinguish a server from an Express or Koa app.
 */
export interface HttpServer {
  readonly listening: boolean;
  /** Returns the address that the server listens on. */
  address(): object | string | null;
}

/** The config of a peer that shares a program's HTTP server, and therefore its host and port. */
export type AttachedServerConfig = Omit<ConfigInput, 'port' | 'host'> & {
  /** The program's HTTP server. The peer handles only its paths under `/rumeur/`. */
  readonly server: HttpServer;
};
