/* Renders the generated sections of docs/reference as Markdown. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import ts from 'typescript';
import { COMMIT_FLAGS, CONSISTENCY } from '../../cli/command.js';
import { type CommandName, COMMANDS, listCommands } from '../../cli/command-registry.js';
import { getExitCode } from '../../cli/exit-codes.js';
import { buildHelp, GLOBAL_OPTIONS, listOptions, loadTexts } from '../../cli/command-parser-and-help.js';
import { PROGRAM_NAME } from '../../cli/program-name.js';
import { configJsonSchema } from '../../src/config/config.js';
import type { Resource } from '../../src/contract/operation.js';
import { ERROR_CODES } from '../../src/model/base/errors.js';
import { CAPACITIES } from '../../src/model/base/table-definitions.js';
import { COUNTERS, GAUGES } from '../../src/server/http/monitoring/metrics.js';
import { buildEntries, type CallForm } from '../../src/server/spec/reference-page/entries.js';
import { OPERATIONS } from '../../src/services/dispatcher.js';
import { type MarkdownPage, readPages, ROOT, parseTableRows } from './markdown.js';
import { ERROR_STATUSES, ERROR_TABLE } from '../../src/model/base/error-table.js';

const code = (text: string): string => (text === '' ? '' : `\`${text}\``);
const fence = (language: string, text: string): string => `\`\`\`${language}\n${text.trim()}\n\`\`\``;
const toSentence = (text: string): string =>
  text.replace(/^./, (first) => first.toUpperCase()).replace(/\.?$/, '.');

/** Escapes `<` and `*` outside of code, where Markdown would read them as a tag or as emphasis. */
const escapeProse = (text: string): string =>
  text.replace(/```[^]*?```|`[^`]*`|\*\*|[<*]/g, (match) => (match.length === 1 ? `\\${match}` : match));

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}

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

/** Renders the help of a command, which only names the common options that it accepts. */
async function renderCommand(name: CommandName): Promise<string> {
  let help = (await readHelp(name)).replace(matchOption('-h, --help'), '');
  const { command } = await COMMANDS[name].load();
  const common = listOptions(name, command.usage).filter((option) => COMMON_OPTIONS.includes(option));
  for (const [flags] of common) help = help.replace(matchOption(flags), '');
  const parts = [`### ${name}`, fence('text', help.replace('Options:\n\n', ''))];
  const names = common.map(([flags]) => code(flags.replace(/ .*/, '')));
  if (names.length > 0) parts.push(`[Common options](#common-options): ${names.join(', ')}`);
  return parts.join('\n\n');
}

async function renderCommands(): Promise<string> {
  const parts = [fence('text', await readHelp())];
  for (const [name] of listCommands()) parts.push(await renderCommand(name));
  return parts.join('\n\n');
}

interface Field {
  readonly description?: string;
  readonly default?: unknown;
  readonly type?: string;
  readonly enum?: readonly unknown[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly anyOf?: readonly Field[];
  readonly properties?: Readonly<Record<string, Field>>;
  readonly additionalProperties?: Field | false;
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
  const perName = field.additionalProperties
    ? Object.entries(field.additionalProperties.properties ?? {})
    : [];
  return [
    [code(path), shown, describeType(field), escapeProse(field.description ?? '')],
    ...children.flatMap(([name, child]) => listFields(`${path}.${name}`, child)),
    ...perName.flatMap(([name, child]) => listFields(`${path}.<name>.${name}`, child)),
  ];
}

function renderConfig(): string {
  const head = ['Field', 'Default', 'Values', 'Description'];
  const fields = Object.entries((configJsonSchema() as Field).properties ?? {}).map(([name, field]) => ({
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
    Object.values(COUNTERS).map(([name, help]) => [code(`rumeur_${name}`), escapeProse(help)]),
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

function readDocstring(node: ts.Node): string {
  const comment = ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc).at(-1)?.getText() ?? '';
  // Remove the comment markers, turn links into code, and start a paragraph at each tag.
  const text = comment
    .replace(/^\/\*\*\s*|\s*\*\/$/g, '')
    .replace(/^ *\* ?/gm, '')
    .replace(/\{@link ([^}]+)\}/g, '`$1`')
    .replace(/\s*@param (\w+)/g, '\n\n`$1`:')
    .replace(
      /\s*@(throws|returns|example)/g,
      (_match, tag: string) => `\n\n${toSentence(tag).slice(0, -1)}:`,
    );
  return escapeProse(text.trim());
}

/** Returns the source text of a declaration, without its body or initialiser. */
function readSignature(node: ts.Node): string {
  const { body, initializer } = node as { body?: ts.Node; initializer?: ts.Node };
  const implementation = body ?? initializer;
  const end = implementation?.getStart() ?? node.getEnd();
  const text = node.getText().slice(0, end - node.getStart());
  // Remove the modifiers, one level of indentation, and the trailing punctuation.
  return text
    .replace(/^export |\basync /g, '')
    .replace(/\n {2}/g, '\n')
    .replace(/[\s;=]+$/, '');
}

const isPublic = (member: ts.ClassElement | ts.TypeElement): boolean =>
  member.name !== undefined &&
  !ts.isPrivateIdentifier(member.name) &&
  !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
  !ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal');

/** Whether a docstring only refers to the same method of another interface, as most of those of `Bucket` do. */
const isCrossReference = (member: ts.Node): boolean => /^See `[\w.]+`\.$/.test(readDocstring(member));

function renderDeclaration(node: ts.Statement): string[] {
  const isExported = node.getText().startsWith('export ');
  if (!isExported) return [];
  // The implementation of an overloaded function has no docstring, and callers cannot use its signature.
  if (ts.isFunctionDeclaration(node) && readDocstring(node) === '') return [];
  if (ts.isFunctionDeclaration(node) || ts.isTypeAliasDeclaration(node)) {
    return [`### ${node.name?.text ?? ''}`, readDocstring(node), fence('ts', readSignature(node))];
  }
  if (!ts.isInterfaceDeclaration(node) && !ts.isClassDeclaration(node)) return [];
  const members = [...node.members].filter((member) => isPublic(member) && !isCrossReference(member));
  const heritage = (node.heritageClauses ?? []).map((clause) => code(clause.getText().replace(/\s+/g, ' ')));
  const head = [`### ${node.name?.text ?? ''}`, heritage.join(' '), readDocstring(node)];
  if (members.length === 0) return head;
  if (members.every(ts.isPropertySignature)) {
    const rows = members.map((member) => [
      code(
        readSignature(member)
          .replace(/^readonly | \| undefined$/g, '')
          .replace(/\s+/g, ' '),
      ),
      readDocstring(member),
    ]);
    return [...head, table(['Field', 'Description'], rows)];
  }
  return [
    ...head,
    ...members.flatMap((member, i) => {
      const name = member.name?.getText() ?? '';
      const isOverload = members[i - 1]?.name?.getText() === name;
      return [
        isOverload ? '' : `#### ${code(name)}`,
        fence('ts', readSignature(member)),
        readDocstring(member),
      ];
    }),
  ];
}

const renderModules = (...files: string[]): string =>
  files
    .map((file) => readFileSync(join(ROOT, 'src', file), 'utf8'))
    .flatMap((text) => [...ts.createSourceFile('module.ts', text, ts.ScriptTarget.Latest, true).statements])
    .flatMap(renderDeclaration)
    .filter((part) => part !== '')
    .join('\n\n');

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
  'reference/library': {
    peer: () =>
      renderModules(
        'node/peer.ts',
        'contract/types/peer-waits.ts',
        'node/shared/open-shared.ts',
        'contract/types/open-shared-options.ts',
      ),
    client: () => renderModules('client/connect.ts'),
    database: () => renderModules('contract/database.ts'),
    options: () =>
      renderModules(
        'contract/types/values.ts',
        'contract/types/options.ts',
        'contract/types/locks.ts',
        'contract/types/transaction-builders.ts',
        'contract/types/transactions.ts',
      ),
  },
  'reference/http': { routes: () => renderCalls('HTTP'), parameters: renderParameters },
  'reference/events': { events: () => renderCalls('event') },
  'reference/errors': { codes: renderErrors },
  'reference/limits': { capacities: renderCapacities },
  'reference/metrics': { gauges: renderGauges, counters: renderCounters },
  'reference/permissions': { operations: renderPermissions },
};
