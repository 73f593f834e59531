/* Renders the generated sections of docs/reference as Markdown. */
import { getExitCode } from '../../cli/exit-codes.ts';
import type { Resource } from '../../src/contract/operation.ts';
import { findTraits } from '../../src/contract/operations/operation-table.ts';
import { ERROR_CODES } from '../../src/model/base/errors.ts';
import { CAPACITIES } from '../../src/model/base/table-definitions.ts';
import { COUNTERS, GAUGES } from '../../src/reporting/snapshot/metric-definitions.ts';
import { OPERATIONS } from '../../src/services/dispatcher.ts';
import { COMMAND_SECTIONS } from './commands-reference.ts';
import { buildJsonSchema, type Field } from './config-fields.ts';
import { LIBRARY_SECTIONS } from './library-reference.ts';
import { code, escapeProse, table, toSentence } from './markdown-builders.ts';
import type { MarkdownPage } from './markdown.ts';
import { OPERATION_SECTIONS } from './operations-reference.ts';
import { ERROR_STATUSES, ERROR_TABLE } from '../../src/model/base/error-table.ts';

function describeType({ enum: values, anyOf, type = '', minimum, maximum }: Field): string {
  if (values) return values.map((value) => code(JSON.stringify(value))).join(', ');
  if (anyOf) return anyOf.map(describeType).join(' or ');
  if (minimum === undefined || maximum === undefined) return type;
  const min = minimum.toLocaleString('en-US');
  const max = maximum.toLocaleString('en-US');
  return maximum === Number.MAX_SAFE_INTEGER ? `at least ${min}` : `${min} to ${max}`;
}

type ConfigField = readonly [path: string, field: Field];

/** Lists a field and all fields inside it. */
function listFields(path: string, field: Field): ConfigField[] {
  const children = [field, ...(field.anyOf ?? [])].flatMap(({ properties = {} }) =>
    Object.entries(properties),
  );
  // docs/guides/connectors.md lists the fields of a connector.
  const item = path === 'connectors' ? undefined : field.additionalProperties;
  const perName = item ? Object.entries(item.properties ?? {}) : [];
  return [
    [path, field],
    ...children.flatMap(([name, child]) => listFields(`${path}.${name}`, child)),
    ...perName.flatMap(([name, child]) => listFields(`${path}.<name>.${name}`, child)),
  ];
}

/** Renders the path of a field, with its default unless that is an object. */
function renderFieldHead([path, field]: ConfigField): string {
  const showsDefault = field.default !== undefined && !field.properties && !field.additionalProperties;
  return showsDefault ? `${code(path)} = ${code(JSON.stringify(field.default))}` : code(path);
}

function describeField([, field]: ConfigField): string {
  const values = field.properties ? '' : ` (${describeType(field)})`;
  return `${values}: ${escapeProse(field.description ?? '').replace(', in milliseconds', '')}`;
}

/** The fields of the three quotas differ only in their defaults, so they share their lines. */
function renderFields(fields: readonly ConfigField[]): string {
  const groups = [...Map.groupBy(fields, describeField)];
  return groups.map(([text, group]) => `- ${group.map(renderFieldHead).join(', ')}${text}`).join('\n');
}

function renderConfig(): string {
  const groups = Object.entries(buildJsonSchema().properties ?? {}).map(([name, field]) => ({
    name,
    fields: listFields(name, field),
  }));
  const simple = groups.filter(({ fields }) => fields.length === 1).flatMap(({ fields }) => fields);
  const sections = groups.filter(({ fields }) => fields.length > 1);
  return [
    renderFields(simple),
    ...sections.flatMap(({ name, fields }) => [`### ${name}`, renderFields(fields)]),
  ].join('\n\n');
}

/** Captures the code and the text of each line of the list of errors. */
const ERROR_LINE = /^- `([A-Z_]+)` \(.*?\): (.*)$/gm;

/** Renders the list of error codes. The text of each is hand-written, so it is copied from the existing page. */
function renderErrors(page: MarkdownPage): string {
  const advice = new Map(page.text.matchAll(ERROR_LINE).map(([, name, text]) => [name, text]));
  const lines = ERROR_CODES.map((name) => {
    const facts = [String(ERROR_STATUSES[name].httpStatus), `exit ${getExitCode(name)}`];
    if (ERROR_TABLE[name].retryable) facts.push('retryable');
    if (ERROR_TABLE[name].mayHaveWritten) facts.push('may have written');
    return `- ${code(name)} (${facts.join(', ')}): ${advice.get(name) ?? ''}`;
  });
  return lines.join('\n');
}

/** Renders one line for all capacities with the same remedy. */
function renderCapacities(): string {
  const byRemedy = Map.groupBy(Object.entries(CAPACITIES), ([, { remedy }]) => remedy);
  const lines = [...byRemedy].map(([remedy, capacities]) => {
    const names = capacities.map(([name]) => code(name));
    return `- ${names.join(', ')}: ${toSentence(remedy)}`;
  });
  return lines.join('\n');
}

interface Metric {
  readonly name: string;
  readonly help: string;
  readonly labelNames?: readonly string[];
}

function renderMetric({ name, help, labelNames }: Metric): string {
  const labels = labelNames ? `{${labelNames.join(',')}}` : '';
  return `- ${code(`rumeur_${name}${labels}`)}: ${escapeProse(help)}`;
}

const renderMetrics = (): string => [...GAUGES, ...COUNTERS].map(renderMetric).join('\n');

/** Maps the `resource` of an operation to a description of the data for which the caller needs permission. */
const SCOPES: Readonly<Record<Resource, string>> = {
  key: 'the key',
  content: 'the key',
  keyList: 'every key in the list',
  transaction: 'the bucket and key of every item. A check needs only `read`, and `incr` needs `read` too',
  range: 'the prefix; without one, the whole bucket',
  rangeContent: 'the prefix; without one, the whole bucket',
  topic: 'the topic, in `@topics`',
  topics: 'every topic that the pattern matches, in `@topics`',
  lock: 'the lock name, as a key of its bucket',
  consensusBucket: 'the whole bucket',
  cluster: '`@cluster:*`',
  everything: '`*:*`',
  trust: '`*:*`',
  own: 'no grant is needed',
};

function describeAccess(access: string, resource: Resource): string {
  if (resource === 'own') return '';
  const needsRead = resource === 'content' || resource === 'rangeContent';
  return needsRead ? `read,${access}` : access;
}

/** Renders one row for all operations that need the same grant. */
function renderPermissions(): string {
  const rows = new Map<string, { names: string[]; grant: string[] }>();
  for (const { name, access, resource } of OPERATIONS) {
    const grant = [code(describeAccess(access, resource)), SCOPES[resource]];
    const row = rows.get(grant.join()) ?? { names: [], grant };
    row.names.push(code(name));
    rows.set(grant.join(), row);
  }
  return table(
    ['Operations', 'Access', 'The grant must cover'],
    [...rows.values()].map(({ names, grant }) => [names.join(', '), ...grant]),
  );
}

function renderJwtOperations(): string {
  const allowed = OPERATIONS.filter(({ name }) => findTraits(name)?.allowsJwt);
  return allowed.map(({ name }) => code(name)).join(', ');
}

type Renderer = (page: MarkdownPage) => string | Promise<string>;

/** The renderers, keyed by page and then by the name in the marker `<!-- generated: name -->`. */
export const SECTIONS: Readonly<Record<string, Readonly<Record<string, Renderer>>>> = {
  'reference/cli': COMMAND_SECTIONS,
  'reference/config': { fields: renderConfig },
  'reference/library': LIBRARY_SECTIONS,
  'reference/http': OPERATION_SECTIONS,
  'reference/errors': { codes: renderErrors },
  'reference/limits': { capacities: renderCapacities },
  'reference/status': { metrics: renderMetrics },
  'reference/permissions': { operations: renderPermissions, jwt: renderJwtOperations },
};
