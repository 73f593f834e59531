import { useMemo, useState } from 'preact/hooks';
import { useWindowEvent } from './hooks.ts';
import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import type { ConsoleClient } from './client.ts';
import type { Permissions } from './permissions.ts';

/** The parsed URL hash, such as `#/data/carts/cart:219?at=peer2`. */
export interface ConsoleRoute {
  /** The first segment is the page. */
  readonly path: readonly string[];
  readonly query: Query;
}

type Query = Readonly<Record<string, string | undefined>>;

function readRoute(): ConsoleRoute {
  const [path = '', ...query] = location.hash.slice('#/'.length).split('?');
  return {
    path: path.split('/').map(decodeSegment),
    query: Object.fromEntries(new URLSearchParams(query.join('?'))),
  };
}

/** Decodes a path segment. An invalid escape, such as a bare `%` in a hand-typed URL, is left as it is. */
function decodeSegment(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

/** Builds a link that preserves two query parameters: the connected peer (`at`) and the theme. */
export function href(path: readonly string[], query: Query = {}): string {
  const { at, theme } = readRoute().query;
  const parameters = new URLSearchParams();
  for (const [name, value] of Object.entries({ at, theme, ...query })) {
    if (value) parameters.set(name, value);
  }
  const search = parameters.toString();
  const rest = search === '' ? '' : `?${search}`;
  return `#/${path.map(encodeURIComponent).join('/')}${rest}`;
}

/** Updates query parameters without adding a history entry. */
export function updateQuery(change: Query): void {
  const { path, query } = readRoute();
  location.replace(href(path, { ...query, ...change }));
}

export function useRoute(): ConsoleRoute {
  const [hash, setHash] = useState(location.hash);
  useWindowEvent('hashchange', () => setHash(location.hash));
  return useMemo(readRoute, [hash]);
}

export interface PageProps {
  readonly route: ConsoleRoute;
  /** The client for the connected peer, and the last cluster status that this peer returned. */
  readonly client: ConsoleClient;
  readonly clusterStatus: ClusterStatus;
  readonly permissions: Permissions;
}
