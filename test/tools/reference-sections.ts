/* Renders the generated sections of docs/reference as Markdown. */
import { stripVTControlCharacters } from 'node:util';
import { COMMIT_FLAGS, CONSISTENCY } from '../../cli/command.ts';
import { type CommandName, COMMANDS, listCommands } from '../../cli/command-registry.ts';
import { getExitCode } from '../../cli/exit-codes.ts';
import { buildHelp, GLOBAL_OPTIONS, listOptions, loadTexts } from '../../cli/command-parser-and-help.ts';
import { PROGRAM_NAME } from '../../cli/program-name.ts';
import type { Resource } from '../../src/contract/operation.ts';
import { ERROR_CODES } from '../../src/model/base/errors.ts';
import { CAPACITIES } from '../../src/model/base/table-definitions.ts';
import { COUNTERS, GAUGES } from '../../src/reporting/snapshot/metric-definitions.ts';
import { buildEntries, type CallForm } from '../../src/server/spec/reference-page/entries.ts';
import { OPERATIONS } from '../../src/services/dispatcher.ts';
import { buildJsonSchema, type Field } from './config-fields.ts';
import { LIBRARY_SECTIONS } from './library-reference.ts';
import { code, escapeProse, fence, table, toSentence } from './markdown-builders.ts';
import { type MarkdownPage, readPages, parseTableRows } from './markdown.ts';
import { ERROR_STATUSES, ERROR_TABLE } from '../../src/model/base/error-table.ts';

async function readHelp(name?: CommandName): Promise<string> {
  // Commander wraps help text to the terminal width. Hide the terminal so that the page is the same
  // everywhere.
  const { isTTY } = process.stdout;
  process.stdout.isTTY = false;
  try {
    return stripVTControlCharacters(await buildHelp(name)).replaceAll(PROGRAM_NAME, 'rumeur');
  } finally {
    process.stdout.isTTY = isTTY;
  }
}

/** Matches the help of an option, including its wrapped lines. */
const matchOption = (flags: string): RegExp => new RegExp(`^ {2}${flags} .*\\n(?: {3}.*\\n)*`, 'm');

const COMMON_OPTIONS: typeof GLOBAL_OPTIONS = [...GLOBAL_OPTIONS, ...COMMIT_FLAGS, CONSISTENCY];

async function renderCommonOptions(): Promise<string> {
  const { describeOption } = await loadTexts();
  return table(
    ['Option', 'Description'],
    COMMON_OPTIONS.map(([flags, text]) => [code(flags), escapeProse(describeOption(flags, text))]),
  );
}

/** Every command with `--url` has these options too, and the page says so once. */
const IMPLIED_BY_URL = ['--token-file', '--fingerprint', '--ca-file', '--timeout'].map(code);

/** Renders the help of a command, which only names the common options that it accepts. */
async function renderCommand(name: CommandName): Promise<string> {
  let help = (await readHelp(name)).replace(matchOption('-h, --help'), '');
  const { command } = await COMMANDS[name].load();
  const common = listOptions(name, command.usage).filter((option) => COMMON_OPTIONS.includes(option));
  for (const [flags] of common) help = help.replace(matchOption(flags), '');
  const parts = [`### ${name}`, fence('text', help.replace('Options:\n\n', ''))];
  const names = common.map(([flags]) => code(flags.replace(/ .*/, '')));
  const shown = names.filter((option) => !IMPLIED_BY_URL.includes(option));
  if (shown.length > 0) parts.push(`[Common options](#common-options): ${shown.join(', ')}`);
  return parts.join('\n\n');
}

async function renderCommands(): Promise<string> {
  const parts = [fence('text', await readHelp())];
  for (const [name] of listCommands()) parts.push(await renderCommand(name));
  return parts.join('\n\n');
}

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

const entries = buildEntries('http://localhost:3001', String);

/**
 * Renders one section per operation. `renderParameters` describes the parameters in a separate, shared table.
 */
function renderCalls(transport: CallForm['name']): string {
  const parts: string[] = [];
  for (const entry of entries) {
    const forms = entry.forms.filter((form) => form.name === transport);
    for (const form of forms) parts.push(...renderCall(entry, form));
  }
  return parts.join('\n\n');
}

type CallEntry = (typeof entries)[number];

const listParameters = ({ details }: CallEntry, transport: CallForm['name']): CallEntry['details'] =>
  details.filter((detail) => detail.transport === undefined || detail.transport === transport);

function renderCall(entry: CallEntry, { name: transport, form, response, example }: CallForm): string[] {
  const summary = escapeProse(toSentence(entry.summary));
  const facts = [`- Returns: ${code(response)}`];
  if (transport !== 'HTTP') {
    facts.unshift(`- Signature: ${code(form)}`);
    return [`### ${entry.name}`, summary, fence('js', example), facts.join('\n')];
  }
  const names = listParameters(entry, transport).map(({ name }) => code(name));
  if (names.length > 0) facts.unshift(`- [Parameters](#parameters): ${names.join(', ')}`);
  return [`### ${code(form)}`, summary, fence('sh', example), facts.join('\n')];
}

function renderParameters(): string {
  const rows = entries
    .flatMap(({ details }) => details)
    .map(({ name, text, transport }) => {
      const note = transport === 'HTTP' ? ' (HTTP only)' : '';
      return [code(name) + note, escapeProse(text)];
    });
  const rowsByText = new Map(rows.map((row) => [row.join(), row]));
  const unique = [...rowsByText.values()];
  return table(
    ['Name', 'Description'],
    unique.sort(([a = ''], [b = '']) => a.localeCompare(b, 'en')),
  );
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

const FOLDERS = { 'Start here': '', Guides: 'guides/', Reference: 'reference/', Internals: 'internals/' };

function formatPageLink({ path, text }: MarkdownPage): string {
  const title = /^# (.*)$/m.exec(text)?.[1] ?? path;
  return `- [${title}](${path.slice('docs/'.length)})`;
}

/** Lists every page of docs/ by its title. */
function renderContents(): string {
  const pages = readPages().filter(({ path }) => path !== 'docs/index.md');
  return Object.entries(FOLDERS)
    .flatMap(([heading, folder]) => {
      const links = pages
        .filter(({ path }) => path.replace(/[^/]+$/, '') === `docs/${folder}`)
        .map(formatPageLink);
      return links.length === 0 ? [] : [`## ${heading}`, links.sort().join('\n')];
    })
    .join('\n\n');
}

type Renderer = (page: MarkdownPage) => string | Promise<string>;

/** The renderers, keyed by page and then by the name in the marker `<!-- generated: name -->`. */
export const SECTIONS: Readonly<Record<string, Readonly<Record<string, Renderer>>>> = {
  index: { contents: renderContents },
  'reference/cli': { options: renderCommonOptions, commands: renderCommands },
  'reference/config': { fields: renderConfig },
  'reference/library': LIBRARY_SECTIONS,
  'reference/http': { routes: () => renderCalls('HTTP'), parameters: renderParameters },
  'reference/events': { events: () => renderCalls('event') },
  'reference/errors': { codes: renderErrors },
  'reference/limits': { capacities: renderCapacities },
  'reference/metrics': { gauges: renderGauges, counters: renderCounters },
  'reference/permissions': { operations: renderPermissions },
};
