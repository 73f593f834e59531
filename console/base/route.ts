import { useMemo, useState } from 'preact/hooks';
import { useWindowEvent } from './hooks.js';
import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.js';
import type { Client } from './client.js';

/** What the address says: `#/data/carts/panier:219?at=peer2`. */
export interface ConsoleRoute {
  /** The page first. */
  readonly path: readonly string[];
  readonly query: Query;
}

type Query = Readonly<Record<string, string | undefined>>;

function readRoute(): ConsoleRoute {
  const [path = '', ...query] = location.hash.slice(2).split('?');
  return {
    path: path.split('/').map(decodeSegment),
    query: Object.fromEntries(new URLSearchParams(query.join('?'))),
  };
}

/** An address that was typed may hold a bare %. */
function decodeSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Whom the console talks to (`at`) and the theme stay from page to page. */
export function href(path: readonly string[], query: Query = {}): string {
  const { at, theme } = readRoute().query;
  const given = Object.entries({ at, theme, ...query }).filter((pair): pair is [string, string] =>
    Boolean(pair[1]),
  );
  const rest = given.length > 0 ? `?${new URLSearchParams(given).toString()}` : '';
  return `#/${path.map(encodeURIComponent).join('/')}${rest}`;
}

/** Changes a detail of the present address: that is no step to go back by. */
export function updateQuery(change: Query): void {
  const { path, query } = readRoute();
  location.replace(href(path, { ...query, ...change }));
}

export function useRoute(): ConsoleRoute {
  const [hash, setHash] = useState(location.hash);
  useWindowEvent('hashchange', () => setHash(location.hash));
  return useMemo(readRoute, [hash]);
}

/** What each page gets. */
export interface PageProps {
  readonly route: ConsoleRoute;
  /** The peer that the console talks to, and what it has last told of all. */
  readonly client: Client;
  readonly clusterStatus: ClusterStatus;
}
