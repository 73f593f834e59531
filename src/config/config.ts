import * as z from 'zod';
import { isSameAddress, parsePeerUrl } from '../model/base/addresses.js';
import { SYSTEM_BUCKETS } from '../model/base/ids.js';
import { EnvironmentOverrides } from './environment.js';
import { configError, toProblems, formatValue, type ConfigProblem } from './config-errors.js';
import { configSchema } from './schema.js';
import {
  type ClusterConfig,
  normalizeCluster,
  resolveSecurityMode,
  findSecurityProblems,
} from './security-schema.js';
import { getPolicy } from '../model/policies/registry.js';

/** What a config file or an embedding program may write; everything but `port` has a default. */
export type ConfigInput = ReadonlyDeep<z.input<typeof configSchema>>;

type ReadonlyDeep<T> = T extends object ? { readonly [K in keyof T]: ReadonlyDeep<T[K]> } : T;

type Fields = ReadonlyDeep<z.output<typeof configSchema>>;

/** When a write is acknowledged: on disk, handed to the operating system, or at once. */
export type Durability = NonNullable<Fields['durability']>;
export type LogConfig = Fields['log'];

/** A checked config with every default filled in; `docs/reference/config.md` tells what each field is. */
export interface Config extends Omit<Fields, '$schema' | 'peers' | 'buckets' | 'cluster'> {
  readonly cluster: ClusterConfig;
  /** Voters are canonical URLs. */
  readonly buckets: Readonly<
    Record<string, Omit<Fields['buckets'][string], 'voters'> & { readonly voters?: readonly string[] }>
  >;
  readonly name: string;
  /** Canonical URL; undefined: `http://` with host and the port that is listened on. */
  readonly advertise: string | undefined;
  /** Canonical URLs, each once. May hold our own, which the peer ignores. */
  readonly peers: readonly string[];
  /** As written, or `.rumeur/<name>`; who reads the config from a file resolves it against the file's folder. */
  readonly dataDir: string;
  readonly durability: Durability;
}

const NO_ENVIRONMENT = new EnvironmentOverrides({}, false);

/**
 * Checks a config and fills in the defaults.
 * @param input parsed JSON, or an object of the embedding program
 * @param source how messages call it: the file's path or "the config"
 * @param defaultName the peer's name unless the config has one; without either `peer-<port>`
 * @param environment has the last word
 * @throws RumeurError `CONFIG_INVALID` naming every problem: its path, what was found and what was expected
 */
export function parseConfig(
  given: unknown,
  source = 'the config',
  defaultName?: string,
  environment = NO_ENVIRONMENT,
): Config {
  const input = environment.applyTo(given);
  const checked = configSchema.safeParse(input, { reportInput: true });
  const problems = checked.success
    ? [...findLeaderProblems(checked.data), ...findSecurityProblems(checked.data)]
    : toProblems(checked.error.issues, configSchema);
  problems.push(...findCrossFieldProblems(input));
  if (!checked.success || problems.length > 0)
    throw configError(
      source,
      problems.map((one) => environment.attributeToVariable(one)),
    );
  const fields = checked.data;
  const buckets = Object.entries(fields.buckets).map(
    ([bucket, { voters, ...rest }]) =>
      [bucket, voters ? { ...rest, voters: voters.map(parsePeerUrl) } : rest] as const,
  );
  const name = fields.name ?? defaultName ?? (fields.port === 0 ? 'peer' : `peer-${fields.port}`);
  return {
    ...fields,
    name,
    cluster: normalizeCluster(fields),
    security: { ...fields.security, mode: resolveSecurityMode(fields) },
    advertise: fields.advertise === undefined ? undefined : parsePeerUrl(fields.advertise),
    peers: [...new Set(fields.peers.map(parsePeerUrl))],
    dataDir: fields.dataDir ?? `.rumeur/${name}`,
    durability: fields.durability ?? (fields.storage === 'memory' ? 'memory' : 'fsync'),
    buckets: { default: { policy: 'lww' }, ...Object.fromEntries(buckets) },
  };
}

/** What is wrong with buckets that have a leader, or say what only those have. */
function findLeaderProblems({
  buckets,
  leader: { heartbeatMs, electionTimeoutMs },
}: Fields): ConfigProblem[] {
  const problems: ConfigProblem[] = [];
  if (electionTimeoutMs < 2 * heartbeatMs) {
    const text = `found ${electionTimeoutMs}, expected at least twice the heartbeat, which is ${heartbeatMs}`;
    problems.push({ path: ['leader', 'electionTimeoutMs'], text });
  }
  for (const [name, { policy, voters, forward }] of Object.entries(buckets)) {
    if (!getPolicy(policy).usesConsensus && (voters ?? forward) !== undefined)
      problems.push({
        path: ['buckets', name, 'policy'],
        text: `found ${formatValue(policy)}, expected "leader" with voters or forward`,
      });
    const urls = voters?.map(parsePeerUrl) ?? [];
    const twice = urls.find((url, i) => urls.slice(0, i).some((other) => isSameAddress(url, other)));
    if (twice !== undefined)
      problems.push({
        path: ['buckets', name, 'voters'],
        text: `found ${formatValue(twice)} twice, expected each voter once`,
      });
  }
  return problems;
}

/** What is wrong between fields that are each right. Looked up in the raw input, so that all comes in one report. */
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
    problems.push(...checkAtLeast(gossip, 'pingTimeoutMs', 15_000, 'pingMs', 5000));
    problems.push(...checkAtLeast(gossip, 'evictAfterMs', 604_800_000, 'durableWatermarkIntervalMs', 5000));
  }
  // zod passes over the first in records.
  for (const name of ['__proto__', ...SYSTEM_BUCKETS])
    if (isRecord(buckets) && Object.hasOwn(buckets, name))
      problems.push({
        path: ['buckets', name],
        text: `found the name ${formatValue(name)}, which no bucket can have`,
      });
  return problems;
}

/** Of two times of `gossip`, each with its default, the one must not be below the other. */
function checkAtLeast(
  gossip: Readonly<Record<string, unknown>>,
  name: string,
  defaultValue: number,
  minName: string,
  defaultMin: number,
): ConfigProblem[] {
  const value = gossip[name] ?? defaultValue;
  const bound = gossip[minName] ?? defaultMin;
  if (typeof value !== 'number' || typeof bound !== 'number' || value >= bound) return [];
  const text = `found ${formatValue(value)}, expected at least ${minName}, which is ${formatValue(bound)}`;
  return [{ path: ['gossip', name], text }];
}

const isRecord = (value: unknown): value is Record<string, unknown> =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

/** The JSON schema of config files, as in `docs/config.schema.json`. */
export function configJsonSchema(): Record<string, unknown> {
  return { ...z.toJSONSchema(configSchema, { io: 'input' }) };
}
