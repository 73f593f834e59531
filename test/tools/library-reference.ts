/* Renders docs/reference/library.md from the docstrings. The outline of the site shows its third-level headings. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import ts from 'typescript';
import { code, escapeProse, fence, toSentence } from './markdown-builders.ts';
import { ROOT } from './markdown.ts';

const DATABASE = 'contract/database.ts';
const LOCKS = 'contract/types/locks.ts';
const BUILDERS = 'contract/types/transaction-builders.ts';
const VIEW = 'contract/types/view.ts';
const WAITS = 'contract/types/peer-waits.ts';
const LOCAL = 'local/types.ts';
const PEER = 'node/peer.ts';

/** The types that only serve the compiler, the wire protocol or diagnostics. */
const HIDDEN_TYPES = new Set([
  'AsValue',
  'BeforeJson',
  'IfSet',
  'ItemExpiry',
  'TransactionItem',
  'KeyExplanation',
]);

/** The page says once that each read has the errors of `get`, and each write those of `set`. */
const USUAL_ERRORS = /(?<=Throws:) the errors of `[gs]et`(?:;|, and|$)|;\s+the errors of `set`$/g;

function readDocstring(node: ts.Node): string {
  const comment = ts.getJSDocCommentsAndTags(node).filter(ts.isJSDoc).at(-1)?.getText() ?? '';
  // Remove the comment markers, turn links into code, and start a paragraph at each tag.
  const text = comment
    .replace(/^\/\*\*\s*|\s*\*\/$/g, '')
    .replace(/^ *\* ?/gm, '')
    .replace(/\{@link ([^}]+)\}/g, '`$1`')
    .replace(/\bSee\s+docs\/(guides\/[\w#.-]+\w)\./g, '[Guide](../$1).')
    .replace(/\s*@param (\w+)/g, '\n\n`$1`:')
    .replace(
      /\s*@(throws|returns|example)/g,
      (_match, tag: string) => `\n\n${toSentence(tag).slice(0, -1)}:`,
    );
  return escapeProse(
    text
      .replace(USUAL_ERRORS, '')
      .replace(/\n\nThrows: *$/, '')
      .trim(),
  );
}

/** Matches what only the compiler needs: `readonly` fields, and fields of the type `never`, which narrow a union. */
const COMPILER_HINTS = /^ *readonly \w+\?: never;\n|; readonly \w+\?: never|\breadonly (?=\w+\??:)/gm;
/** Matches an optional field whose type ends with `undefined`. The group is the field without that type. */
const OPTIONAL_FIELD = /(\?: [^;\n]*?) \| undefined(?=;| \})/g;

/** Matches the default `Json` of a type parameter, and the check that a value can be stored. */
const TYPE_CHECKS = /(?<=<T) = Json(?=>)| & AsValue<(?:T|Partial<T>)>/g;

/** Returns the source text of a declaration, without its body. */
function readSignature(node: ts.Node): string {
  const { body } = node as { body?: ts.Node };
  const end = body?.getStart() ?? node.getEnd();
  const text = node.getText().slice(0, end - node.getStart());
  const isMember = !ts.isSourceFile(node.parent);
  const dedented = isMember ? text.replace(/\n {2}/g, '\n') : text;
  return dedented
    .replace(/^export |\basync /g, '')
    .replace(COMPILER_HINTS, '')
    .replace(OPTIONAL_FIELD, '$1')
    .replace(TYPE_CHECKS, '')
    .replace(/[\s;]+$/, '');
}

const isPublic = (member: ts.ClassElement | ts.TypeElement): boolean =>
  member.name !== undefined &&
  // The docstring of a type mentions `await using` and `for await`, which call its symbol methods.
  ts.isIdentifier(member.name) &&
  !(ts.getCombinedModifierFlags(member) & ts.ModifierFlags.NonPublicAccessibilityModifier) &&
  !ts.getJSDocTags(member).some(({ tagName }) => tagName.text === 'internal');

type Declaration = ts.InterfaceDeclaration | ts.TypeAliasDeclaration | ts.FunctionDeclaration;

const parseModule = (file: string): ts.SourceFile =>
  ts.createSourceFile(file, readFileSync(join(ROOT, 'src', file), 'utf8'), ts.ScriptTarget.Latest, true);

const isDeclaration = (node: ts.Node): node is Declaration =>
  ts.isInterfaceDeclaration(node) || ts.isTypeAliasDeclaration(node) || ts.isFunctionDeclaration(node);

const listExports = (file: string): Declaration[] =>
  parseModule(file)
    .statements.filter(isDeclaration)
    .filter((node) => node.getText().startsWith('export '));

const getName = ({ name }: ts.NamedDeclaration): string => name?.getText() ?? '';

function findInterface(file: string, name: string): ts.InterfaceDeclaration {
  const found = listExports(file).find((node) => getName(node) === name);
  if (!found || !ts.isInterfaceDeclaration(found)) throw new Error(`${file} exports no interface ${name}`);
  return found;
}

/** A single line is inline code, which wraps on a narrow screen. */
const renderCode = (text: string): string => (text.includes('\n') ? fence('ts', text) : code(text));

/** Undoes the formatter's line breaks between parameters. */
const joinParameters = (signature: string): string =>
  signature.replaceAll(/(?<=\()\n *|,\n *(?=\))/g, '').replaceAll(/\n */g, ' ');

/** Renders the overloads of one function or method under one heading. */
function renderOverloads(heading: string, overloads: readonly ts.Node[]): string[] {
  const signatures = overloads.map(readSignature).map(joinParameters).join('\n');
  return [heading, renderCode(signatures), ...overloads.map(readDocstring)];
}

function renderFunction(file: string, name: string): string[] {
  const declarations = listExports(file).filter((node) => getName(node) === name);
  // The implementation of an overloaded function has no docstring, and callers cannot use its signature.
  const overloads = declarations.filter((node) => readDocstring(node) !== '');
  return renderOverloads(`### ${code(name)}`, overloads);
}

/** Renders a method of an object or a class. @param owner the name under which the page lists it */
function renderMethod(file: string, owner: string, name: string): string[] {
  const find = (node: ts.Node): ts.Node | undefined =>
    ts.isMethodDeclaration(node) && getName(node) === name ? node : ts.forEachChild(node, find);
  const method = find(parseModule(file));
  if (!method) throw new Error(`${file} has no method ${name}`);
  return renderOverloads(`### \`${owner}.${name}\``, [method]);
}

/** @param level the marker of the headings, such as `###` */
function renderMembers(file: string, name: string, level = '###'): string[] {
  const members = findInterface(file, name).members.filter(isPublic);
  const names = new Set(members.map(getName));
  return [...names].flatMap((member) => {
    const overloads = members.filter((node) => getName(node) === member);
    const parts = renderOverloads(`${level} ${code(member)}`, overloads);
    // A `Bucket` repeats the methods of the database, so it has no section of its own.
    if (member === 'bucket') parts.push(readDocstring(findInterface(DATABASE, 'Bucket')));
    return parts;
  });
}

/** Returns the docstring of a type, unless it only says what the name of the type says. */
function describeType(node: Declaration): string {
  const docstring = readDocstring(node);
  const withoutDots = docstring.replaceAll(/(?<=`\w+)\./g, '');
  return /^(The options?|The result of `\w+`|Selects|Makes a call)\b[^.]*\.$/.test(withoutDots)
    ? ''
    : docstring;
}

function renderHead(node: ts.InterfaceDeclaration): string[] {
  const heritage = (node.heritageClauses ?? []).map((clause) => code(clause.getText().replace(/\s+/g, ' ')));
  return [`### ${getName(node)}`, heritage.join(' '), describeType(node)];
}

/** Renders an object that a method returns, with its own methods. */
const renderHandle = (file: string, name: string): string[] => [
  ...renderHead(findInterface(file, name)),
  ...renderMembers(file, name, '####'),
];

function renderField(member: ts.TypeElement): string {
  const signature = code(joinParameters(readSignature(member)));
  const description = readDocstring(member).replaceAll(/\n(?!\n)/g, '\n  ');
  return description === '' ? `- ${signature}` : `- ${signature}: ${description}`;
}

function renderDataType(node: Declaration): string[] {
  if (ts.isFunctionDeclaration(node) || HIDDEN_TYPES.has(getName(node))) return [];
  if (ts.isTypeAliasDeclaration(node)) {
    const head = [`### ${getName(node)}`, describeType(node)];
    // The docstring of these types says more than their definition.
    const isLiteralUnion = ts.isUnionTypeNode(node.type) && node.type.types.every(ts.isLiteralTypeNode);
    if (ts.isConditionalTypeNode(node.type) || isLiteralUnion) return head;
    return [...head, renderCode(readSignature(node))];
  }
  const members = node.members.filter(isPublic);
  const isHandle = members.some(ts.isMethodSignature) || getName(node) === 'LiveView';
  if (isHandle || members.length === 0) return [];
  const fields = members.filter((member) => !member.getText().endsWith(': never;'));
  return [...renderHead(node), fields.map(renderField).join('\n')];
}

const joinParts = (...groups: string[][]): string =>
  groups
    .flat()
    .filter((part) => part !== '')
    .join('\n\n');

const DATA_TYPE_FILES = [
  'contract/types/values.ts',
  'contract/types/options.ts',
  'contract/types/open-shared-options.ts',
  WAITS,
  VIEW,
  LOCKS,
  BUILDERS,
  'contract/types/transactions.ts',
];

/** The renderers, keyed by the name in the marker `<!-- generated: name -->`. */
export const LIBRARY_SECTIONS = {
  database: () =>
    joinParts(
      [readDocstring(findInterface(DATABASE, 'Database'))],
      renderMethod(PEER, 'Peer', 'open'),
      renderFunction('node/shared/open-shared.ts', 'openShared'),
      renderFunction('client/connect.ts', 'connect'),
    ),
  methods: () =>
    joinParts(
      renderMembers(DATABASE, 'KeyReader'),
      renderMembers(DATABASE, 'KeyValueStore'),
      renderMembers(DATABASE, 'Database'),
    ),
  admin: () => joinParts(renderMembers('contract/admin.ts', 'Admin')),
  peer: () => joinParts(renderMembers(WAITS, 'PeerWaits'), renderMembers(PEER, 'Peer')),
  client: () => joinParts(renderMembers('client/cluster/options.ts', 'ClusterDatabase')),
  handles: () =>
    joinParts(
      renderHandle(DATABASE, 'AsyncStream'),
      renderHandle(DATABASE, 'Subscription'),
      renderHandle(VIEW, 'LiveView'),
      renderHandle(LOCKS, 'Locks'),
      renderHandle(LOCKS, 'AcquiredLock'),
      renderHandle(BUILDERS, 'AtomicOperation'),
      renderHandle(BUILDERS, 'Transaction'),
      renderHandle(PEER, 'Snapshot'),
    ),
  local: () =>
    joinParts(
      renderFunction('local/index.ts', 'openLocal'),
      renderDataType(findInterface(LOCAL, 'LocalOptions')),
      renderDataType(findInterface(LOCAL, 'LocalBucket')),
      renderDataType(findInterface(LOCAL, 'LocalSnapshot')),
    ),
  functions: () =>
    joinParts(
      renderFunction('config/load-config.ts', 'configFromEnv'),
      renderFunction('client/sessions/session-cookie.ts', 'sessionFromCookie'),
      renderFunction('model/security/escape-subject.ts', 'escapeSubject'),
      renderMethod('model/base/errors.ts', 'RumeurError', 'toBody'),
    ),
  options: () => joinParts(DATA_TYPE_FILES.flatMap(listExports).flatMap(renderDataType)),
};
