import { closest, distance } from 'fastest-levenshtein';
import * as z from 'zod';
import { type ConfigProblem, findSection, formatValue } from './config-errors.ts';
import { configSchema } from './schema.ts';
import { type EnvironmentVariables, findMarkedVariables } from './variable-names.ts';

type Schema = z.core.JSONSchema.BaseSchema;
type Path = readonly PropertyKey[];

/**
 * Environment variables without the `RUMEUR_` prefix that are commonly set for containers. They apply only if
 * there is no config file.
 */
const GENERIC_VARIABLES: Readonly<Record<string, string>> = {
  PORT: 'RUMEUR_PORT',
  NODE_ID: 'RUMEUR_NAME',
  PEERS: 'RUMEUR_PEERS',
  HEARTBEAT_MS: 'RUMEUR_LEADER_HEARTBEAT_MS',
  ELECTION_TIMEOUT_MS: 'RUMEUR_LEADER_ELECTION_TIMEOUT_MS',
};
const PREFIX = 'RUMEUR_';
/** An unknown variable in these sections is an error. Scripts may define other `RUMEUR_` variables for themselves. */
const STRICT_SECTIONS = /^RUMEUR_(GOSSIP|LEADER|LIMITS)_/;
/** A typo in one of these is an error too, because a peer that ignored it could expose or lose data. */
const SAFETY_VARIABLES = /^RUMEUR_(SECURITY_|TLS_|CLUSTER_SECRET_|BACKUP_|DATA_DIR)/;
/**
 * The environment variables that the CLI reads. They are not config fields, but they are listed here so that
 * a misspelled one causes a warning.
 */
const CLI_VARIABLES = [
  'URL',
  'TOKEN_FILE',
  'FINGERPRINT',
  'CA_FILE',
  'FENCING_TOKEN',
  'RESTORE_FROM',
  'GENERATION',
].map((name) => PREFIX + name);
/**
 * Kubernetes injects variables that match this pattern for a service named `rumeur`. It also sets
 * `RUMEUR_PORT` to a URL. Neither is a config setting, so both are ignored.
 */
const KUBERNETES_SERVICE_VARIABLE = /_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP|SCTP)/;
const SERVICE_URL = /^(tcp|udp|sctp):\/\//;

/**
 * Maps `gossip.maxClockDriftMs` to `RUMEUR_GOSSIP_MAX_CLOCK_DRIFT_MS`, and `cluster.name` to
 * `RUMEUR_CLUSTER`.
 */
function toVariableName(path: Path): string {
  const joined = path.join('_').replace(/_name$/, '');
  const snakeCase = joined.replace(/[A-Z]/g, (letter) => `_${letter}`);
  return PREFIX + snakeCase.toUpperCase();
}

/** The config fields that environment variables set. */
export class EnvironmentOverrides {
  readonly #isOnlySource: boolean;
  readonly #overrides: { readonly path: Path; readonly variable: string; readonly value: unknown }[] = [];
  /** The unknown variables in `STRICT_SECTIONS`, and the typos of `SAFETY_VARIABLES`. */
  readonly problems: ConfigProblem[] = [];
  /** One message for each other unknown variable that looks like a typo. The rest are ignored. */
  readonly warnings: string[] = [];

  /** Set `isOnlySource` if there is no config file. @throws RumeurError `CONFIG_INVALID` */
  constructor(environment: EnvironmentVariables, { isOnlySource }: { readonly isOnlySource: boolean }) {
    const variables = { ...environment, ...findMarkedVariables(environment) };
    this.#isOnlySource = isOnlySource;
    // Maps each `RUMEUR_` name to the variable that sets it: the name itself, or an alias such as `PORT`.
    const found = new Map<string, string>();
    if (isOnlySource) {
      for (const [variable, name] of Object.entries(GENERIC_VARIABLES)) {
        if (variables[variable]) found.set(name, variable);
      }
    }
    for (const [name, text] of Object.entries(variables)) {
      if (text && isConfigVariable(name, text)) found.set(name, name);
    }
    if (found.size === 0) return;
    const jsonSchema = z.toJSONSchema(configSchema, { io: 'input' });
    const fields = new Map(listFields(jsonSchema));
    for (const [name, variable] of found) {
      const field = fields.get(name);
      if (field) {
        this.#addOverride(field, variable, variables[variable] ?? '');
        continue;
      }
      const intended = findIntendedVariable(name, [...fields.keys(), ...CLI_VARIABLES]);
      const suggestion = intended ? `; did you mean ${intended}?` : '';
      if (STRICT_SECTIONS.test(name) || SAFETY_VARIABLES.test(intended ?? '')) {
        this.problems.push({ path: [name], text: `unknown variable${suggestion}` });
      } else if (intended) {
        this.warnings.push(`ignoring the unknown variable ${name}${suggestion}`);
      }
    }
  }

  #addOverride({ path, schema }: Field, variable: string, rawText: string): void {
    const text = unwrap(rawText);
    this.#overrides.push({ path, variable, value: parseValue(text, schema) });
    // Each spelling is another directory, and either may hold the peer's data.
    if (path[0] === 'dataDir' && text !== rawText) {
      const problem = `found ${formatValue(rawText)}, expected a path without quotes or spaces around it`;
      this.problems.push({ path: [variable], text: problem });
    }
  }

  /** True if the environment does not set any config field. */
  get isEmpty(): boolean {
    return this.#overrides.length === 0;
  }

  /** Returns a copy of the config with the overrides applied. */
  applyTo(config: unknown): unknown {
    return this.#overrides.reduce((all, { path, value }) => setField(all, path, value), config);
  }

  /**
   * Rewrites a config problem so that it names the environment variable from which the invalid value came.
   */
  attributeToVariable(problem: ConfigProblem): ConfigProblem {
    const containsProblem = (path: Path): boolean => path.every((step, i) => step === problem.path[i]);
    const override = this.#overrides.find(({ path }) => containsProblem(path));
    if (override) {
      const innerPath = problem.path.slice(override.path.length);
      return { ...problem, path: [override.variable, ...innerPath] };
    }
    return this.#isOnlySource ? { ...problem, path: [toVariableName(problem.path)] } : problem;
  }
}

const isConfigVariable = (name: string, text: string): boolean =>
  name.toUpperCase().startsWith(PREFIX) &&
  !CLI_VARIABLES.includes(name) &&
  !KUBERNETES_SERVICE_VARIABLE.test(name) &&
  !SERVICE_URL.test(text);

const CHARS_PER_TYPO = 4;
const MAX_TYPOS = 3;

/**
 * Returns the known variable that the user probably meant by `name`. Longer names are allowed a greater edit
 * distance.
 */
function findIntendedVariable(name: string, validNames: readonly string[]): string | undefined {
  const upper = name.toUpperCase();
  const sortLetters = (text: string): string => text.split('').sort().join('');
  // Swapping two letters counts as two edits.
  const hasSwappedLetters = (variable: string): boolean =>
    distance(upper, variable) <= 2 && sortLetters(variable) === sortLetters(upper);
  const transposed = validNames.find(hasSwappedLetters);
  if (transposed !== undefined) return transposed;
  const nearest = closest(upper, validNames);
  const editsForLength = Math.floor((name.length - PREFIX.length) / CHARS_PER_TYPO);
  const maxEdits = Math.min(MAX_TYPOS, Math.max(1, editsForLength));
  if (distance(upper, nearest) <= maxEdits) return nearest;
  // Check whether the name lacks a suffix, for example RUMEUR_CLUSTER_SECRET instead of
  // RUMEUR_CLUSTER_SECRET_FILE. This check skips the CLI's variables, because scripts commonly define their
  // own RUMEUR_TOKEN, which is not a typo for RUMEUR_TOKEN_FILE.
  const suffixed = validNames.find((variable) =>
    [`${upper}_MS`, `${upper}_BYTES`, `${upper}_FILE`].includes(variable),
  );
  if (suffixed === undefined || CLI_VARIABLES.includes(suffixed)) return undefined;
  return suffixed;
}

interface Field {
  readonly path: Path;
  readonly schema: Schema;
}

/** Lists the leaf fields of the schema, each with the name of its variable. */
function listFields({ properties = {} }: Schema, parent: Path = []): [variable: string, Field][] {
  return Object.entries(properties).flatMap(([name, schema]): [string, Field][] => {
    const path = [...parent, name];
    if (typeof schema === 'boolean' || name.startsWith('$')) return [];
    const section = findSection(schema);
    return section ? listFields(section, path) : [[toVariableName(path), { path, schema }]];
  });
}

/** `docker run --env-file` keeps the spaces and quotes around a value, and a shell keeps the CR of a CR LF. */
const unwrap = (text: string): string => text.trim().replace(/^(["'])(.*)\1$/s, '$2');

/**
 * Converts a variable's text to the field's type. Invalid text is returned unchanged, so that schema
 * validation reports it.
 */
function parseValue(text: string, schema: Schema): unknown {
  const { type, items } = schema;
  const choice = listChoices(schema).find((value) => String(value).toLowerCase() === text.toLowerCase());
  if (choice !== undefined) return choice;
  if (type === 'string') return text;
  if (type === 'array') {
    const parts = text.split(',').map((part) => part.trim());
    const itemSchema = typeof items === 'object' ? (items as Schema) : {};
    return parts.filter((part) => part !== '').map((part) => parseValue(part, itemSchema));
  }
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** Lists the values of a field that are words, such as `true` or `memory`. */
function listChoices({ type, enum: values = [], anyOf = [] }: Schema): unknown[] {
  return type === 'boolean' ? [true, false] : [...values, ...anyOf.flatMap(listChoices)];
}

/** Returns a copy of a config with one field set. */
function setField(config: unknown, path: Path, value: unknown): unknown {
  const [name, ...innerPath] = path;
  if (name === undefined) return value;
  // A string, as in `"cluster": "shop"`, is short for a section with only a name.
  const section = typeof config === 'string' ? { name: config } : config;
  const fields = Object(section) as Record<PropertyKey, unknown>;
  return { ...fields, [name]: setField(fields[name], innerPath, value) };
}
