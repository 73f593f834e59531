/* Renders the generated sections of docs/reference as Markdown. */
import { getExitCode } from '../../cli/exit-codes.ts';
import type { Resource } from '../../src/contract/operation.ts';
import { ERROR_CODES } from '../../src/model/base/errors.ts';
import { CAPACITIES } from '../../src/model/base/table-definitions.ts';
import { COUNTERS, GAUGES } from '../../src/reporting/snapshot/metric-definitions.ts';
import { OPERATIONS } from '../../src/services/dispatcher.ts';
import { COMMAND_SECTIONS } from './commands-reference.ts';
import { buildJsonSchema, type Field } from './config-fields.ts';
import { LIBRARY_SECTIONS } from './library-reference.ts';
import { code, escapeProse, table, toSentence } from './markdown-builders.ts';
import { type MarkdownPage, parseTableRows } from './markdown.ts';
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

function listFields(path: string, field: Field): string[][] {
  const showsDefault = field.default !== undefined && !field.properties && !field.additionalProperties;
  const shown = showsDefault ? code(JSON.stringify(field.default).replaceAll(',', ', ')) : '';
  const children = [field, ...(field.anyOf ?? [])].flatMap(({ properties = {} }) =>
    Object.entries(properties),
  );
  // docs/guides/connectors.md lists the fields of a connector.
  const item = path === 'connectors' ? undefined : field.additionalProperties;
  const perName = item ? Object.entries(item.properties ?? {}) : [];
  return [
    [code(path), shown, describeType(field), escapeProse(field.description ?? '')],
    ...children.flatMap(([name, child]) => listFields(`${path}.${name}`, child)),
    ...perName.flatMap(([name, child]) => listFields(`${path}.<name>.${name}`, child)),
  ];
}

function renderConfig(): string {
  const head = ['Field', 'Default', 'Values', 'Description'];
  const fields = Object.entries(buildJsonSchema().properties ?? {}).map(([name, field]) => ({
    name,
    rows: listFields(name, field),
  }));
  const simple = fields.filter(({ rows }) => rows.length === 1).flatMap(({ rows }) => rows);
  const sections = fields.filter(({ rows }) => rows.length > 1);
  return [
    table(head, simple),
    ...sections.flatMap(({ name, rows }) => [`### ${name}`, table(head, rows)]),
  ].join('\n\n');
}

/**
 * Renders the table of error codes. The last column is hand-written, so it is copied from the existing page.
 */
function renderErrors(page: MarkdownPage): string {
  const advice = new Map(parseTableRows(page, 2).map((cells) => [cells[0], cells.at(-1)]));
  return table(
    ['Code', 'HTTP', 'Exit', 'Retryable', 'May have written', 'Cause and remedy'],
    ERROR_CODES.map((name) => [
      code(name),
      String(ERROR_STATUSES[name].httpStatus),
      String(getExitCode(name)),
      ERROR_TABLE[name].retryable ? 'yes' : 'no',
      ERROR_TABLE[name].mayHaveWritten ? 'yes' : 'no',
      advice.get(code(name)) ?? '',
    ]),
  );
}

const renderCapacities = (): string =>
  table(
    ['Capacity', 'The limit on', 'Remedy'],
    Object.entries(CAPACITIES).map(([name, { subject, remedy }]) => [
      code(name),
      subject,
      toSentence(remedy),
    ]),
  );

const renderGauges = (): string =>
  table(
    ['Metric', 'Labels', 'Description'],
    GAUGES.map(({ name, help, labelNames = [] }) => [
      code(`rumeur_${name}`),
      labelNames.map(code).join(', '),
      escapeProse(help),
    ]),
  );

const renderCounters = (): string =>
  table(
    ['Metric', 'Description'],
    COUNTERS.filter(({ labelNames }) => !labelNames).map(({ name, help }) => [
      code(`rumeur_${name}`),
      escapeProse(help),
    ]),
  );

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

type Renderer = (page: MarkdownPage) => string | Promise<string>;

/** The renderers, keyed by page and then by the name in the marker `<!-- generated: name -->`. */
export const SECTIONS: Readonly<Record<string, Readonly<Record<string, Renderer>>>> = {
  'reference/cli': COMMAND_SECTIONS,
  'reference/config': { fields: renderConfig },
  'reference/library': LIBRARY_SECTIONS,
  'reference/http': OPERATION_SECTIONS,
  'reference/errors': { codes: renderErrors },
  'reference/limits': { capacities: renderCapacities },
  'reference/status': { gauges: renderGauges, counters: renderCounters },
  'reference/permissions': { operations: renderPermissions },
};
