import type { ConfigInput } from '../config/config.js';

/** A server of `node:http` or `node:https`: as much of it as tells it from an app. */
export interface HttpServer {
  readonly listening: boolean;
  /** Where it listens. */
  address(): object | string | null;
}

/** The config of a peer that shares the server of a program, and with it host and port. */
export type AttachedServerConfig = Omit<ConfigInput, 'port' | 'host'> & { readonly server: HttpServer };
