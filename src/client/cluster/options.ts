/** The public types of the cluster client, and the validation of its options. */
import type { Database } from '../../contract/database.ts';
import { invalidArgument, type RumeurError } from '../../model/base/errors.ts';

/** The maximum number of listed endpoints. The client may keep a connection to each. */
const MAX_LISTED_ENDPOINTS = 64;
const BALANCE_RULES = ['latency', 'round-robin', 'weighted'] as const;

/** How the client spreads calls over its endpoints. */
export type BalanceRule = 'latency' | 'round-robin' | 'weighted';

/** The options of `connect` that apply only to a cluster. */
export interface EndpointOptions {
  /**
   * The addresses of 1 to 64 peers of one cluster, in the same form as the URL of a single peer. A `weight`
   * applies only with `balance: 'weighted'`.
   *
   * A client in a browser or with a JWT keeps one connection, and dials another endpoint only when its peer fails.
   * Any other client connects to all endpoints, and so does one that sets `balance` or `zone`.
   */
  readonly endpoints: readonly (
    | string
    | {
        /** The address of the peer. */
        readonly url: string;
        /** Its share of the calls, relative to the other weights. Default 1. */
        readonly weight?: number | undefined;
      }
  )[];
  /**
   * - `latency` (default): stays with one random endpoint within 15 ms of the fastest, and chooses again
   *   every minute.
   * - `round-robin`: each endpoint in turn.
   * - `weighted`: in proportion to the weights.
   */
  readonly balance?: BalanceRule | undefined;
  /** Whether to learn up to 16 further endpoints from the cluster. Default: true. */
  readonly discover?: boolean | undefined;
  /**
   * The client's zone. Among the healthy endpoints that can serve a call, the client balances over those
   * whose `zone` label has this value, if there are any.
   */
  readonly zone?: string | undefined;
}

/** The state of one endpoint, as the client sees it. */
export interface EndpointInfo {
  readonly url: string;
  /**
   * - `healthy`: the endpoint receives calls.
   * - `degraded`: the peer is slow to respond, is catching up, rejects writes, or is cut off from most other
   *   peers. The client prefers healthy endpoints.
   * - `down`: the client has no connection, the peer is stopping, or the circuit is not closed.
   * - `idle`: the client keeps one connection, and has it to another endpoint.
   */
  readonly state: 'healthy' | 'degraded' | 'down' | 'idle';
  /** The circuit breaker. Unless it is `closed`, the endpoint receives only probes. */
  readonly circuit: 'closed' | 'open' | 'half-open';
  /** The average round-trip time of the probes, in milliseconds. `null` until a connection has had a reply. */
  readonly rttMs: number | null;
  /** The number of requests that await a reply, without lock requests. */
  readonly inFlight: number;
  /** The number of requests sent so far, including retries and excluding probes. */
  readonly requests: number;
  /** Whether the client learned this endpoint from the cluster. */
  readonly discovered: boolean;
  /** The `zone` label that the peer last reported, if any. */
  readonly zone?: string;
  /** The most recent failure. Present only while the endpoint is down. */
  readonly error?: RumeurError;
}

/** The `Database` that `connect` returns. */
export interface ClusterDatabase extends Database {
  /** Returns the listed endpoints in their given order, followed by the discovered ones. Sends no request. */
  endpoints(): Promise<EndpointInfo[]>;
}

export interface ClusterSettings {
  readonly endpoints: readonly { readonly url: string; readonly weight?: number }[];
  readonly balance?: BalanceRule;
  readonly discover?: boolean;
  readonly zone?: string | undefined;
}

/**
 * @param resolveUrl returns the canonical URL of an address
 * @throws `ARGUMENT_INVALID`
 */
export function parseEndpointOptions(
  { endpoints, balance = 'latency', discover = true, zone }: EndpointOptions,
  resolveUrl: (address: string) => string,
): ClusterSettings {
  if (!Array.isArray(endpoints) || endpoints.length === 0 || endpoints.length > MAX_LISTED_ENDPOINTS) {
    throw invalidArgument(
      `option "endpoints" must be an array of 1 to ${MAX_LISTED_ENDPOINTS} addresses`,
      "for example, ['db1:3001', 'db2:3001']",
    );
  }
  if (!BALANCE_RULES.includes(balance)) {
    throw invalidArgument('option "balance" is invalid', `valid values: ${BALANCE_RULES.join(', ')}`);
  }
  if (typeof discover !== 'boolean') {
    throw invalidArgument('option "discover" must be true or false', 'the default is true');
  }
  if (zone !== undefined && (typeof zone !== 'string' || zone === '')) {
    throw invalidArgument(
      'option "zone" must be a non-empty string',
      'use the "zone" label of the nearest peers',
    );
  }
  const listed = endpoints.map((endpoint: unknown) => parseEndpoint(endpoint, resolveUrl));
  const urls = listed.map(({ url }) => url);
  const repeated = urls.find((url, index) => urls.indexOf(url) < index);
  if (repeated) {
    throw invalidArgument(
      `the endpoint ${repeated} is listed twice`,
      'to send it more calls, set its weight',
    );
  }
  return { endpoints: listed, balance, discover, zone };
}

function parseEndpoint(
  endpoint: unknown,
  resolveUrl: (address: string) => string,
): { url: string; weight: number } {
  const isObject = typeof endpoint === 'object' && endpoint !== null;
  const fields = isObject ? endpoint : { url: endpoint };
  const { url: address, weight = 1, ...unknown } = fields as Record<string, unknown>;
  const url = resolveUrl(address as string);
  const [name] = Object.keys(unknown);
  if (name !== undefined) {
    throw invalidArgument(`unknown field "${name}" in the endpoint ${url}`, 'valid fields: url, weight');
  }
  if (typeof weight === 'number' && weight > 0 && weight < Infinity) return { url, weight };
  throw invalidArgument(
    `the weight of ${url} must be a positive number`,
    'to send it no calls, remove it and set discover: false',
  );
}
