/** Checks the limits that a config reaches only with many entries. Other peers would refuse its messages. */
import { Buffer } from 'node:buffer';
import { MAX_KEY_BYTES } from '../model/base/ids.ts';
import { type ConfigBucket, needsDefinition } from '../model/placement/config-buckets.ts';
import { type Labels, matchesSelectors } from '../model/placement/selectors.ts';
import { countSystemBuckets, MAX_DEFINED_BUCKETS, MAX_HOLDS_PER_BUCKET } from '../protocol/bucket-limits.ts';
import { MAX_ADDRESSES, MAX_BUCKETS } from '../protocol/limits.ts';
import type { ConfigProblem } from './config-errors.ts';
import { isSecure, type SecurityMode } from './security-mode.ts';

/** The fields of a parsed config that count towards a limit. */
interface CountedFields {
  readonly peers: readonly string[];
  readonly buckets: Readonly<Record<string, ConfigBucket>>;
  readonly labels?: Labels | undefined;
  readonly connectors?: Readonly<Record<string, { readonly from: unknown }>> | undefined;
  readonly security: { readonly mode?: SecurityMode | undefined };
}

/** An invited peer receives the buckets in its handshake, which also needs room for the members' names. */
const MAX_BUCKET_CONFIG_BYTES = 224 * 2 ** 10;

const FEWER_BUCKETS_HINT =
  'use fewer buckets or shards, for example a key prefix for each tenant. A bucket that you remove from the config keeps its data on disk';

export function findLimitProblems(config: CountedFields): ConfigProblem[] {
  return [
    ...checkAtMost(['peers'], config.peers.length, 'addresses', MAX_ADDRESSES),
    ...checkBuckets(config).map((problem) => ({ ...problem, hint: FEWER_BUCKETS_HINT })),
    ...checkConnectors(config),
  ];
}

function checkAtMost(path: readonly string[], count: number, unit: string, max: number): ConfigProblem[] {
  return count > max ? [{ path, text: `found ${count} ${unit}, expected at most ${max}` }] : [];
}

const countShards = (buckets: readonly ConfigBucket[]): number =>
  buckets.reduce((sum, { shards = 1 }) => sum + shards, 0);

function checkBuckets(config: CountedFields): ConfigProblem[] {
  const path = ['buckets'];
  const buckets = Object.values(config.buckets);
  const defined = countShards(buckets.filter(needsDefinition));
  if (defined > MAX_DEFINED_BUCKETS) {
    return checkAtMost(path, defined, 'shards and buckets with "on"', MAX_DEFINED_BUCKETS);
  }
  // The first holder of a sharded bucket starts with all of its shards.
  const own = buckets.filter(({ on = [] }) => matchesSelectors(on, config.labels ?? {}));
  const connectorStates = Object.keys(config.connectors ?? {}).length > 0 ? 1 : 0;
  const held = countShards(own) + countSystemBuckets(isSecure(config)) + connectorStates;
  const bytes = isSecure(config) ? Buffer.byteLength(JSON.stringify(config.buckets)) : 0;
  return [
    ...checkAtMost(path, held, 'buckets and shards, with "default" and the internal ones', MAX_BUCKETS),
    ...checkAtMost(path, bytes, 'bytes of JSON', MAX_BUCKET_CONFIG_BYTES),
  ];
}

/** `parseConnector` has not yet checked the types of the fields. */
function checkConnectors({ connectors = {} }: CountedFields): ConfigProblem[] {
  const sources = Object.entries(connectors).map(([name, { from }]) => {
    const { bucket, prefix } = Object(from) as Record<string, unknown>;
    return { name, bucket, prefixBytes: typeof prefix === 'string' ? Buffer.byteLength(prefix) : 0 };
  });
  const prefixProblems = sources.flatMap(({ name, prefixBytes }) =>
    checkAtMost(['connectors', name, 'from', 'prefix'], prefixBytes, 'bytes', MAX_KEY_BYTES),
  );
  // Each connector is a durable consumer of its source.
  const groups = Map.groupBy(sources, ({ bucket }) => bucket);
  const countProblems = [...groups.values()].flatMap(({ length }) =>
    checkAtMost(['connectors'], length, 'connectors of one bucket', MAX_HOLDS_PER_BUCKET),
  );
  return [...prefixProblems, ...countProblems];
}
