import { closest, distance } from 'fastest-levenshtein';
import * as z from 'zod';
import { type Problem, sectionIn } from './problems.js';
import { configSchema } from './schema.js';

/** As `process.env`. */
export type Variables = Readonly<Record<string, string | undefined>>;

type Schema = z.core.JSONSchema.BaseSchema;
type Path = readonly PropertyKey[];

/** Names that containers are given for programs of any kind: they count only where there is no file. */
const COMMON: Readonly<Record<string, string>> = {
  PORT: 'RUMEUR_PORT',
  NODE_ID: 'RUMEUR_NAME',
  PEERS: 'RUMEUR_PEERS',
  HEARTBEAT_MS: 'RUMEUR_LEADER_HEARTBEAT_MS',
  ELECTION_TIMEOUT_MS: 'RUMEUR_LEADER_ELECTION_TIMEOUT_MS',
};
const PREFIX = 'RUMEUR_';
/** The variables that commands read. They are not config fields, but a typo in one deserves a warning too. */
const CLI_VARIABLES = ['URL', 'TOKEN_FILE', 'FINGERPRINT', 'CA_FILE', 'FENCING_TOKEN'].map(
  (name) => PREFIX + name,
);
/** Kubernetes tells every container of a service called `rumeur` in these, and in a `RUMEUR_PORT` that is a URL. */
const OF_SERVICE = /_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP|SCTP)/;
const SERVICE_URL = /^(tcp|udp|sctp):\/\//;

/** `gossip.lazyPushIntervalMs` is `RUMEUR_GOSSIP_LAZY_PUSH_INTERVAL_MS`. Here as in a file, `cluster` alone stands for `cluster.name`. */
const variableOf = (path: Path): string =>
  `RUMEUR_${path
    .join('_')
    .replace(/_name$/, '')
    .replace(/[A-Z]/g, (letter) => `_${letter}`)}`.toUpperCase();

/** What the environment says of a peer's config. */
export class Environment {
  readonly #isAlone: boolean;
  readonly #given: { readonly path: Path; readonly variable: string; readonly value: unknown }[] = [];
  /** One message for each unknown variable that looks like a typo. Other unknown variables are ignored. */
  readonly warnings: string[] = [];

  /** @param isAlone whether there is no other config */
  constructor(variables: Variables, isAlone: boolean) {
    this.#isAlone = isAlone;
    const found = new Map<string, string>();
    for (const [variable, name] of Object.entries(isAlone ? COMMON : {}))
      if (variables[variable]) found.set(name, variable);
    for (const [name, text] of Object.entries(variables))
      if (text && isOurs(name, text)) found.set(name, name);
    if (found.size === 0) return;
    const fields = new Map(fieldsOf(z.toJSONSchema(configSchema, { io: 'input' })));
    for (const [name, variable] of found) {
      const field = fields.get(name);
      if (field) {
        this.#given.push({ ...field, variable, value: valueOf(variables[variable] ?? '', field.schema) });
        continue;
      }
      const intended = findIntendedVariable(name, [...fields.keys(), ...CLI_VARIABLES]);
      if (intended) this.warnings.push(`ignoring the unknown variable ${name}; did you mean ${intended}?`);
    }
  }

  /** Whether it says anything. */
  get isEmpty(): boolean {
    return this.#given.length === 0;
  }

  /** The config with what the variables say in it. */
  over(config: unknown): unknown {
    return this.#given.reduce((all, { path, value }) => put(all, path, value), config);
  }

  /** A problem of a field, told as one of the variable that it came from. */
  told(problem: Problem): Problem {
    const given = this.#given.find(({ path }) => path.every((step, i) => step === problem.path[i]));
    if (!given && !this.#isAlone) return problem;
    const path = given
      ? [given.variable, ...problem.path.slice(given.path.length)]
      : [variableOf(problem.path)];
    return { ...problem, path };
  }
}

const isOurs = (name: string, text: string): boolean =>
  name.startsWith(PREFIX) &&
  !CLI_VARIABLES.includes(name) &&
  !OF_SERVICE.test(name) &&
  !SERVICE_URL.test(text);

/** Returns the known variable that `name` probably misspells. Longer names may have more edits. */
function findIntendedVariable(name: string, known: readonly string[]): string | undefined {
  const upper = name.toUpperCase();
  const sortLetters = (text: string): string => text.split('').sort().join('');
  const transposed = known.find(
    (one) => distance(upper, one) <= 2 && sortLetters(one) === sortLetters(upper),
  );
  if (transposed !== undefined) return transposed;
  const nearest = closest(upper, known);
  const maxEdits = Math.min(3, Math.max(1, Math.floor((name.length - PREFIX.length) / 4)));
  if (distance(upper, nearest) <= maxEdits) return nearest;
  // The name lacks a unit or the word "file", as in RUMEUR_CLUSTER_SECRET. RUMEUR_TOKEN is common in scripts.
  const suffixed = known.find((one) => [`${upper}_MS`, `${upper}_BYTES`, `${upper}_FILE`].includes(one));
  return suffixed !== undefined && CLI_VARIABLES.includes(suffixed) ? undefined : suffixed;
}

interface Field {
  readonly path: Path;
  readonly schema: Schema;
}

/** The fields that hold values, by their variables. */
function fieldsOf({ properties = {} }: Schema, above: Path = []): [variable: string, Field][] {
  return Object.entries(properties).flatMap(([name, schema]): [string, Field][] => {
    const path = [...above, name];
    if (typeof schema === 'boolean' || name.startsWith('$')) return [];
    const section = sectionIn(schema);
    return section ? fieldsOf(section, path) : [[variableOf(path), { path, schema }]];
  });
}

/** What a text stands for. What is no such thing stays as it is, for the schema to find. */
function valueOf(text: string, { type, items }: Schema): unknown {
  if (type === 'string') return text;
  if (type === 'array') {
    const parts = text.split(',').map((part) => part.trim());
    return parts
      .filter((part) => part !== '')
      .map((part) => valueOf(part, typeof items === 'object' ? (items as Schema) : {}));
  }
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** A copy of a config with one field set. */
const put = (config: unknown, [name = '', ...below]: Path, value: unknown): unknown => {
  const fields = Object(typeof config === 'string' ? { name: config } : config) as Record<
    PropertyKey,
    unknown
  >;
  return { ...fields, [name]: below.length === 0 ? value : put(fields[name], below, value) };
};
