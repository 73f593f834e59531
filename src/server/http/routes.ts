import type { FastifyRequest } from 'fastify';
import type { Route } from '../../contract/operation.js';
import { type Operation, OPERATIONS } from '../../services/dispatcher.js';

type Method = Route['method'];

/** A path before and after its argument; `suffix` is `undefined` where it has none. */
interface Place {
  readonly prefix: string;
  readonly suffix: string | undefined;
}

interface Routed extends Place {
  readonly method: Method;
  readonly operation: Operation;
}

/** `/key/{key}/incr`: what stands between the two is the argument, slashes included. */
function placeOf(path: string): Place {
  const [prefix = '', suffix] = path.split(/\/\{\w+\}/);
  return { prefix, suffix };
}

const ROUTED: readonly Routed[] = OPERATIONS.flatMap((operation) =>
  operation.http ? [{ ...placeOf(operation.http.path), method: operation.http.method, operation }] : [],
);

/** The longest suffix first: it says most. */
const BY_SUFFIX = [...ROUTED].sort((a, b) => (b.suffix?.length ?? 0) - (a.suffix?.length ?? 0));

/** What the framework has to know: each method with each path, `*` standing for an argument and what follows it. */
export const PATHS: readonly { readonly method: Method; readonly url: string }[] = [
  ...new Map(
    ROUTED.flatMap(({ method, prefix, suffix }) => {
      const urls = suffix === undefined ? [prefix] : [prefix, `${prefix}/*`];
      return urls.map((url) => [`${method} ${url}`, { method, url }] as const);
    }),
  ).values(),
];

/** The operations that stream over HTTP, each with the URL pattern of the framework. */
export const STREAMS = OPERATIONS.flatMap((operation) => {
  const { httpStream } = operation;
  return httpStream
    ? [{ operation, items: httpStream.items, url: httpStream.path.replace(/\{\w+\}/, '*') }]
    : [];
});

export interface Found {
  readonly operation: Operation;
  /** As it stands in the path, percent-encoded; `undefined` where the path has none. */
  readonly argument: string | undefined;
}

/** Which operation is asked for. @param path without the query */
export function find(method: string, path: string): Found | undefined {
  for (const { prefix, suffix, method: own, operation } of BY_SUFFIX) {
    if (own !== method || !path.startsWith(prefix)) continue;
    const rest = path.slice(prefix.length);
    if (suffix === undefined) {
      if (rest === '') return { operation, argument: undefined };
    } else if ((rest === '' || rest.startsWith('/')) && rest.endsWith(suffix)) {
      return { operation, argument: rest.slice(1, rest.length - suffix.length) };
    }
  }
  return undefined;
}

/** The methods that a path takes. */
export const methodsAt = (path: string): Method[] =>
  (['GET', 'PUT', 'POST', 'DELETE'] as const).filter((method) => find(method, path) !== undefined);

export const methodOf = (asked: string): string => (asked === 'HEAD' ? 'GET' : asked);

export function pathOf({ raw: { url = '' } }: FastifyRequest): string {
  const end = url.indexOf('?');
  return end < 0 ? url : url.slice(0, end);
}
