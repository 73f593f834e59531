/** Checks what a developer finds about the built declarations: hover texts, and entries in the reference. */
import { describe, expect, test } from '@jest/globals';
import { join } from 'node:path';
import ts from 'typescript';
import { buildTypes } from '../../tools/build-types.ts';
import { readPage, ROOT } from '../../tools/markdown.ts';

const TIMEOUT_MS = 120_000;
/** This file exists only in memory. TypeScript uses forward slashes on every system. */
const APP = join(ROOT, 'dist/app.ts').replaceAll('\\', '/');
const IMPORTS = `import * as library from './types/index.js';\nimport * as client from './types/client/connect.js';\n`;
const COMPILER_OPTIONS = { strict: true, module: ts.ModuleKind.NodeNext, types: ['node'] };

buildTypes();
const app = { text: IMPORTS, version: 0 };
const readFile = (file: string): string | undefined => (file === APP ? app.text : ts.sys.readFile(file));
const editor = ts.createLanguageService({
  getCompilationSettings: () => COMPILER_OPTIONS,
  getCurrentDirectory: () => ROOT,
  getDefaultLibFileName: ts.getDefaultLibFilePath,
  getScriptFileNames: () => [APP],
  getScriptVersion: (file) => (file === APP ? String(app.version) : '0'),
  getScriptSnapshot: (file) => ts.ScriptSnapshot.fromString(readFile(file) ?? ''),
  fileExists: (file) => file === APP || ts.sys.fileExists(file),
  readFile,
});

/** Replaces the application's code, and returns the types of its expression statements. */
function typeCode(code: string): { checker: ts.TypeChecker; types: ts.Type[] } {
  app.text = IMPORTS + code;
  app.version++;
  const program = editor.getProgram() as ts.Program;
  const checker = program.getTypeChecker();
  const statements = program.getSourceFile(APP)?.statements.filter(ts.isExpressionStatement) ?? [];
  return { checker, types: statements.map(({ expression }) => checker.getTypeAtLocation(expression)) };
}

const isOwn = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.some((node) => node.getSourceFile().fileName.includes('/dist/types/'));

/** Returns an object literal for each field of a type, at every depth. `^` precedes the name of the field. */
function listLiterals(checker: ts.TypeChecker, type: ts.Type): string[] {
  if (type.isUnion()) return [...new Set(type.types.flatMap((member) => listLiterals(checker, member)))];
  if (!(type.flags & (ts.TypeFlags.Object | ts.TypeFlags.Intersection))) return [];
  const item = type.getNumberIndexType();
  if (item) return listLiterals(checker, item).map((literal) => `[${literal}]`);
  const named = type.getStringIndexType();
  if (named) return listLiterals(checker, named).map((literal) => `{ any: ${literal} }`);
  const fields = type.getProperties().filter(isOwn);
  // The field `type` selects the alternative of a union, such as the kind of a connector's target.
  const tag = fields.find(({ name }) => name === 'type');
  const tagField = tag ? `type: ${checker.typeToString(checker.getTypeOfSymbol(tag))}, ` : '';
  return fields.flatMap((field) => {
    if (field === tag) return [`{ ^${tagField} }`];
    // Nobody types the fields of an HTTP server.
    const nested = field.name === 'server' ? [] : listLiterals(checker, checker.getTypeOfSymbol(field));
    const members = [`^${field.name}: null!`, ...nested.map((literal) => `${field.name}: ${literal}`)];
    return members.map((member) => `{ ${tagField}${member} }`);
  });
}

describe('the editor shows a hover text for every field', () => {
  test.each([
    { callee: 'library.Peer.open', call: '(%)', position: 0, sample: '{ limits: { token: { ^watches' },
    { callee: 'library.Peer.open', call: '({}, %)', position: 1, sample: '{ ^clock' },
    { callee: 'library.openShared', call: '(%)', position: 0, sample: '{ connectors: { any: { to: { ^type' },
    { callee: 'library.openShared', call: '({}, %)', position: 1, sample: '{ cache: [{ ^prefix' },
    {
      callee: 'client.connect',
      call: '({ endpoints: [], ...% })',
      position: 0,
      sample: '{ endpoints: [{ ^url',
    },
    { callee: 'client.connect', call: "('url', %)", position: 1, sample: '{ tls: { ^ca' },
    { callee: '(null! as library.Peer).invite', call: '(%)', position: 0, sample: '{ ^signal' },
  ])(
    'of $callee$call',
    ({ callee, call, position, sample }) => {
      const { checker, types } = typeCode(`${callee};`);
      const signatures = types.flatMap((type) => type.getCallSignatures());
      const parameters = signatures.flatMap(({ parameters: all }) => all[position] ?? []);
      const literals = parameters.flatMap((parameter) =>
        listLiterals(checker, checker.getTypeOfSymbol(parameter)),
      );
      expect(literals.join()).toContain(sample);

      const lines = literals.map((literal) => `${callee}${call.replace('%', () => literal)};\n`);
      typeCode(lines.join('').replaceAll('^', ' '));
      let offset = IMPORTS.length;
      const undocumented: string[] = [];
      for (const line of lines) {
        const info = editor.getQuickInfoAtPosition(APP, offset + line.indexOf('^') + 1);
        if (!info?.documentation?.length) undocumented.push(line);
        offset += line.length;
      }
      expect(undocumented).toEqual([]);
    },
    TIMEOUT_MS,
  );
});

/** Lists the methods that an application can reach from these types, through results, fields and callbacks. */
function listMethods(checker: ts.TypeChecker, roots: readonly ts.Type[]): Set<string> {
  const methods = new Set<string>();
  const visited = new Set<ts.Symbol>();
  const getResult = (signature: ts.Signature): ts.Type => {
    const result = signature.getReturnType();
    return checker.getAwaitedType(result) ?? result;
  };
  const listCallbackArguments = ({ parameters }: ts.Signature): ts.Type[] =>
    parameters
      .flatMap((parameter) => checker.getTypeOfSymbol(parameter).getCallSignatures())
      .flatMap((callback) => callback.parameters.map((argument) => checker.getTypeOfSymbol(argument)));
  const visit = (type: ts.Type): void => {
    for (const member of checker.getNonNullableType(type).getProperties().filter(isOwn)) {
      // Each use of a generic type has new symbols.
      const [declared = member] = checker.getRootSymbols(member);
      if (visited.has(declared)) continue;
      visited.add(declared);
      const memberType = checker.getTypeOfSymbol(member);
      const signatures = memberType.getCallSignatures();
      if (signatures.length > 0) methods.add(member.name);
      const reached = [
        memberType,
        ...signatures.map(getResult),
        ...signatures.flatMap(listCallbackArguments),
      ];
      reached.forEach(visit);
    }
  };
  roots.forEach(visit);
  return methods;
}

test(
  'the library reference has a heading for every public function and method',
  () => {
    const { checker, types } = typeCode('library; client;');
    const methods = [...listMethods(checker, types)];
    expect(methods).toEqual(
      expect.arrayContaining(['open', 'addPeer', 'endpoints', 'release', 'getSnapshot']),
    );
    const { text } = readPage('docs/reference/library.md');
    const headings = [...text.matchAll(/^#+ `(?:\w+\.)?(\w+)`$/gm)].map(([, name]) => name);
    // The language calls the methods that have a symbol as their name.
    const called = methods.filter((name) => !name.startsWith('__@'));
    expect(called.filter((name) => !headings.includes(name))).toEqual([]);
  },
  TIMEOUT_MS,
);
