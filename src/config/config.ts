import type * as z from 'zod';
import { isSameAddress } from '../model/base/address-checks.ts';
import { parsePeerUrl } from '../model/base/addresses.ts';
import { DEFAULT_BUCKET, SYSTEM_BUCKETS } from '../model/base/ids.ts';
import { isConnectorsBucket } from '../model/placement/stored-names.ts';
import type { PolicyName } from '../model/policies/policy.ts';
import type { ConfigInput } from './config-input.ts';
import { parseDnsEntry } from './dns-peers.ts';
import { EnvironmentOverrides } from './environment.ts';
import { configError, toProblems, formatValue, type ConfigProblem } from './config-errors.ts';
import { findLimitProblems } from './find-limit-problems.ts';
import { configSchema } from './schema.ts';
import {
  type ClusterConfig,
  normalizeCluster,
  resolveSecurityMode,
  findSecurityProblems,
} from './security-schema.ts';
import { getPolicy } from '../model/policies/get-policy.ts';
import { isRecord } from '../model/base/is-json.ts';

export type { ConfigInput };

/** Like `Readonly`, but also for nested objects and arrays. */
type ReadonlyDeep<T> = T extends object ? { readonly [K in keyof T]: ReadonlyDeep<T[K]> } : T;

type Fields = ReadonlyDeep<z.output<typeof configSchema>>;

/**
 * When a write is acknowledged. There are three choices: after fsync, after the write has been passed to the
 * operating system, or immediately.
 */
export type Durability = NonNullable<Fields['durability']>;
export type JwtConfig = NonNullable<Fields['security']['jwt']>;
export type LogConfig = Fields['log'];

type BucketFields = Fields['buckets'][string];
type BucketDefaults = Pick<BucketFields, 'acks' | 'consistency'>;

interface NormalizedBucket extends Omit<BucketFields, 'policy' | 'voters' | keyof BucketDefaults> {
  readonly policy: PolicyName;
  readonly voters?: readonly string[] | number;
}

const DEFAULT_POLICY = 'lww';

/** A validated config with all defaults filled in. `docs/reference/config.md` describes each field. */
export interface Config extends Omit<Fields, '$schema' | 'peers' | 'buckets' | 'cluster'> {
  readonly cluster: ClusterConfig;
  /** The buckets that the config defines, by name. A list of voters is normalised to canonical URLs. */
  readonly buckets: Readonly<Record<string, NormalizedBucket>>;
  /** The fields `acks` and `consistency` of `buckets`, if there are any. Other peers never see them. */
  readonly bucketDefaults?: Readonly<Record<string, BucketDefaults>>;
  readonly name: string;
  /**
   * The URL that the peer advertises, in canonical form. If undefined, the peer advertises an `http://` URL
   * with its host and listening port.
   */
  readonly advertise: string | undefined;
  /** Canonical URLs and DNS entries, without duplicates. The peer ignores its own URL if it is listed. */
  readonly peers: readonly string[];
  /**
   * The data directory. Defaults to `.rumeur/<name>`. `loadConfig` resolves it against the config file's
   * directory.
   */
  readonly dataDir: string;
  readonly durability: Durability;
}

const NO_ENVIRONMENT = new EnvironmentOverrides({}, { isOnlySource: false });

/**
 * Validates a config and fills in the defaults.
 * @param rawConfig parsed JSON, or an object from the embedding program
 * @param source names the config in error messages: the file's path or "the config"
 * @param defaultName the peer's name if the config has none. Default: `peer-<port>`.
 * @param environment overrides the fields of `rawConfig`
 * @throws RumeurError `CONFIG_INVALID`, listing each problem with its path, the value found and the value
 *   expected
 */
export function parseConfig(
  rawConfig: unknown,
  source = 'the config',
  defaultName?: string,
  environment = NO_ENVIRONMENT,
): Config {
  const input = environment.applyTo(rawConfig);
  const checked = configSchema.safeParse(input, { reportInput: true });
  const problems = checked.success
    ? [
        ...findLeaderProblems(checked.data),
        ...findConsistencyProblems(checked.data),
        ...findTtlProblems(checked.data),
        ...findSecurityProblems(checked.data),
      ]
    : toProblems(checked.error.issues, configSchema);
  problems.push(...findCrossFieldProblems(input));
  const attributed = problems.map((problem) => environment.attributeToVariable(problem));
  attributed.push(...environment.problems);
  if (!checked.success || attributed.length > 0) throw configError(source, attributed);
  const fields = checked.data;
  const nameFromPort = fields.port === 0 ? 'peer' : `peer-${fields.port}`;
  const name = fields.name ?? defaultName ?? nameFromPort;
  const peers = fields.peers.map((address) => parseDnsEntry(address)?.entry ?? parsePeerUrl(address));
  const defaultDurability = fields.storage === 'memory' ? 'memory' : 'fsync';
  const config = {
    ...fields,
    name,
    cluster: normalizeCluster(fields),
    security: { ...fields.security, mode: resolveSecurityMode(fields) },
    advertise: fields.advertise === undefined ? undefined : parsePeerUrl(fields.advertise),
    peers: [...new Set(peers)],
    dataDir: fields.dataDir ?? `.rumeur/${name}`,
    durability: fields.durability ?? defaultDurability,
    buckets: normalizeBuckets(fields.buckets),
    ...extractBucketDefaults(fields.buckets),
  };
  const excesses = findLimitProblems(config).map((problem) => environment.attributeToVariable(problem));
  if (excesses.length > 0) throw configError(source, excesses);
  return config;
}

/** Adds the default bucket, and converts the addresses of voters to canonical URLs. */
function normalizeBuckets(buckets: Fields['buckets']): Config['buckets'] {
  const normalized: Record<string, NormalizedBucket> = { default: { policy: DEFAULT_POLICY } };
  for (const [name, { acks, consistency, ...definition }] of Object.entries(buckets)) {
    // Such an entry may be meant for a bucket that was created at run time. A second definition would conflict.
    const hasOnlyDefaults = hasValues({ acks, consistency }) && !hasValues(definition);
    if (hasOnlyDefaults) continue;
    const { policy = DEFAULT_POLICY, voters, ...rest } = definition;
    if (voters === undefined) normalized[name] = { policy, ...rest };
    else if (typeof voters === 'number') normalized[name] = { policy, ...rest, voters };
    else normalized[name] = { policy, ...rest, voters: voters.map(parsePeerUrl) };
  }
  return normalized;
}

const hasValues = (fields: object): boolean => Object.values(fields).some((value) => value !== undefined);

function extractBucketDefaults(buckets: Fields['buckets']): Pick<Config, 'bucketDefaults'> {
  const bucketDefaults: Record<string, BucketDefaults> = {};
  for (const [name, { acks, consistency }] of Object.entries(buckets)) {
    if (hasValues({ acks, consistency })) bucketDefaults[name] = { acks, consistency };
  }
  return hasValues(bucketDefaults) ? { bucketDefaults } : {};
}

/** Returns a config in the shape of a file, which `parseConfig` accepts again. */
export function toConfigInput({ bucketDefaults = {}, ...config }: Config): ConfigInput {
  const buckets = new Map<string, BucketFields>(Object.entries(config.buckets));
  for (const [name, defaults] of Object.entries(bucketDefaults)) {
    buckets.set(name, { ...buckets.get(name), ...defaults });
  }
  return { ...config, buckets: Object.fromEntries(buckets) };
}

/** Validates the election timing, and the fields that apply only to some buckets. */
function findLeaderProblems({
  buckets,
  leader: { heartbeatMs, electionTimeoutMs },
}: Fields): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  if (electionTimeoutMs < 2 * heartbeatMs) {
    const text = `found ${electionTimeoutMs}, expected at least twice heartbeatMs, which is ${heartbeatMs}`;
    problems.push({ path: ['leader', 'electionTimeoutMs'], text });
  }
  for (const [name, { policy = DEFAULT_POLICY, voters, forward, shards, replicas }] of Object.entries(
    buckets,
  )) {
    if (shards !== undefined && getPolicy(policy).usesConsensus) {
      problems.push({
        path: ['buckets', name, 'shards'],
        text: `found ${shards}, but a leader bucket cannot be sharded`,
      });
    }
    // Every peer declares `default` as unsharded unless its config says otherwise, so the two would conflict.
    if (shards !== undefined && name === DEFAULT_BUCKET) {
      problems.push({
        path: ['buckets', name, 'shards'],
        text: `found ${shards}, but the bucket "default" cannot be sharded; use a bucket with another name`,
      });
    }
    if (replicas !== undefined && shards === undefined) {
      problems.push({
        path: ['buckets', name, 'replicas'],
        text: `found ${replicas}, expected it only with shards`,
      });
    }
    const hasLeaderFields = voters !== undefined || forward !== undefined;
    if (hasLeaderFields && !getPolicy(policy).usesConsensus) {
      problems.push({
        path: ['buckets', name, 'policy'],
        text: `found ${formatValue(policy)}, expected "leader" with voters or forward`,
      });
    }
    const urls = typeof voters === 'object' ? voters.map(parsePeerUrl) : [];
    const isRepeated = (url: string, index: number): boolean =>
      urls.slice(0, index).some((earlier) => isSameAddress(url, earlier));
    const duplicate = urls.find(isRepeated);
    if (duplicate !== undefined) {
      problems.push({
        path: ['buckets', name, 'voters'],
        text: `found ${formatValue(duplicate)} twice, expected each voter once`,
      });
    }
  }
  return problems;
}

function findTtlProblems({ buckets }: Fields): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  for (const [name, { policy = DEFAULT_POLICY, ttlMs }] of Object.entries(buckets)) {
    if (ttlMs === undefined) continue;
    const path = ['buckets', name, 'ttlMs'];
    if (isConnectorsBucket(name)) {
      problems.push({ path, text: `found ${ttlMs}, but the connectors need the keys of this bucket` });
    } else if (!getPolicy(policy).canExpire) {
      problems.push({ path, text: `found ${ttlMs}, but values do not expire under the policy "${policy}"` });
    }
  }
  return problems;
}

/** Every read of a gossip bucket would fail with `linearizable`. */
function findConsistencyProblems({ buckets }: Fields): ConfigProblem[] {
  const gossipBuckets = Object.entries(normalizeBuckets(buckets)).filter(
    ([, { policy }]) => !getPolicy(policy).usesConsensus,
  );
  return gossipBuckets
    .filter(([name]) => buckets[name]?.consistency === 'linearizable')
    .map(([name]) => ({
      path: ['buckets', name, 'consistency'],
      text: 'found "linearizable", expected it only with the policy "leader"',
    }));
}

/**
 * Finds conflicts between fields. It works on the raw input, so that it can run even if schema validation
 * failed. A single error can then list both the schema violations and the conflicts.
 */
function findCrossFieldProblems(input: unknown): ConfigProblem[] {
  if (!isRecord(input)) return [];
  const { storage, durability, gossip, buckets } = input;
  const problems: ConfigProblem[] = [];
  if (storage === 'memory' && (durability === 'fsync' || durability === 'buffered')) {
    problems.push({
      path: ['durability'],
      text: `found ${formatValue(durability)}, expected "memory" with storage "memory"`,
    });
  }
  if (isRecord(gossip)) {
    problems.push(...checkAtLeast(gossip, 'pingTimeoutMs', 'pingMs'));
    problems.push(...checkAtLeast(gossip, 'evictAfterMs', 'durableWatermarkIntervalMs'));
  }
  for (const name of SYSTEM_BUCKETS) {
    if (isRecord(buckets) && Object.hasOwn(buckets, name)) {
      problems.push({
        path: ['buckets', name],
        text: `found the name ${formatValue(name)}, which is reserved`,
      });
    }
  }
  return problems;
}

/**
 * Checks that one duration in `gossip` is at least as long as another. A duration that is not set takes its
 * default value.
 */
function checkAtLeast(
  gossip: Readonly<Record<string, unknown>>,
  name: keyof Fields['gossip'],
  minName: keyof Fields['gossip'],
): ConfigProblem[] {
  const defaults = configSchema.shape.gossip.parse({});
  const value = gossip[name] ?? defaults[name];
  const min = gossip[minName] ?? defaults[minName];
  // The schema reports a value of another type.
  if (typeof value !== 'number' || typeof min !== 'number') return [];
  if (value >= min) return [];
  const text = `found ${formatValue(value)}, expected at least ${minName}, which is ${formatValue(min)}`;
  return [{ path: ['gossip', name], text }];
}

const MIN_DIAL_TIMEOUT_MS = 5000;
const DIALS_PER_PING_TIMEOUT = 3;

/** The time limit for connecting to a peer and completing the handshake. A slow link needs a longer one. */
export const getDialTimeoutMs = ({ pingTimeoutMs }: Config['gossip']): number =>
  Math.max(MIN_DIAL_TIMEOUT_MS, Math.floor(pingTimeoutMs / DIALS_PER_PING_TIMEOUT));
