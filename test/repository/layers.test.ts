import { describe, expect, test } from '@jest/globals';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import ts from 'typescript';
import { POLICIES } from '../../src/model/policies/policy.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const SRC = join(ROOT, 'src');

const ENGINE_LAYERS = ['model', 'protocol', 'replica', 'storage', 'config', 'net', 'security', 'runtime'];

/**
 * Maps each folder of src/ to the other modules that it may import. An entry is either a folder or a file
 * path without its extension. docs/internals/architecture.md explains the layers.
 */
const ALLOWED_IMPORTS: Readonly<Record<string, readonly string[]>> = {
  model: [],
  protocol: ['model'],
  replica: ['model', 'protocol'],
  storage: ['model', 'protocol', 'replica'],
  config: ['model', 'protocol', 'contract/connectors/definition', 'plumbing/decode-text'],
  net: ['model', 'protocol', 'config', 'plumbing/host-lookup'],
  security: [
    'model',
    'protocol',
    'storage',
    'config',
    'net',
    'plumbing/decode-text',
    'plumbing/host-lookup',
    'replica/core/inputs-and-effects',
  ],
  runtime: ['model', 'protocol', 'replica', 'storage', 'config', 'net', 'plumbing', 'contract'],
  plumbing: ['model'],
  contract: ['model', 'plumbing'],
  client: ['model', 'plumbing', 'contract'],
  // Offline pages are a leaf, which uses only the public client, one hook and the class of long integers.
  local: ['client/connect', 'client/connect-browser', 'contract/identify', 'contract/long-integer'],
  integrations: ['model', 'plumbing', 'contract', 'client/follow-feed'],
  // The `rumeur` sink uses the public client as its driver.
  connectors: [
    'model',
    'plumbing',
    'contract',
    'client/connect',
    'security/server-verification/fingerprint-agent',
  ],
  // Every report is therefore derived from a snapshot, and never from the engine or a service.
  reporting: ['model', 'plumbing', 'contract'],
  backup: [
    'model',
    'protocol',
    'plumbing',
    'contract',
    'storage/disk-errors',
    'storage/optional-file-features',
  ],
  services: [
    ...['model', 'protocol', 'config', 'net', 'security', 'plumbing', 'contract', 'backup'],
    'reporting/snapshot',
    'reporting/wait-errors',
    'runtime/engine',
    // The following files contain only data types and pure helpers. None of them gives access to the replica.
    'replica/anti-entropy/delta-source',
    'replica/anti-entropy/missing-entries',
    'replica/consensus/recoveries',
    'replica/core/bucket-state',
    'replica/core/clock-offset',
    'replica/core/inputs-and-effects',
    'replica/core/frame-update',
    'replica/core/repair-result',
    'replica/state/store-interface',
    'runtime/js-heap',
    'storage/flush-times',
    'storage/run-cooperatively',
    'storage/log/file-system',
    'storage/optional-file-features',
  ],
  server: [
    'model',
    'net',
    'plumbing',
    'contract',
    'reporting/snapshot',
    'services/dispatcher',
    'services/auth',
  ],
  node: [
    ...ENGINE_LAYERS,
    ...['plumbing', 'contract', 'backup', 'client', 'connectors', 'services', 'server'],
    'reporting/wait-errors',
  ],
};
/** The pure layers, which must not use I/O, timers, promises, clocks, randomness or the environment. */
const PURE = ['model', 'protocol', 'replica'];
/** The packages that pure layers may import. They provide only deterministic functions. */
const PURE_PACKAGES = [
  'node:buffer',
  'node:crypto',
  'node:net',
  'node:zlib',
  '@msgpack/msgpack',
  'zod',
  'fastest-levenshtein',
  // It reads the clock only with the option `maxAge`, which `IMPURE` forbids.
  'quick-lru',
  'tinyqueue',
];
/**
 * Pure layers may import only the listed names from these packages, because the packages also export
 * functions that do I/O or use randomness.
 */
const PURE_NAMES: Readonly<Record<string, readonly string[]>> = {
  'node:crypto': ['hash'],
  'node:zlib': ['crc32'],
  'node:net': ['isIP', 'isIPv4', 'isIPv6'],
};
const IMPURE =
  /^(Date|performance|process|setTimeout|setInterval|setImmediate|queueMicrotask|Promise|fetch|console|globalThis|crypto|maxAge)$/;

interface Import {
  readonly specifier: string;
  readonly names: readonly string[];
}

interface Source {
  readonly path: string;
  readonly layer: string;
  readonly imports: readonly Import[];
  readonly tree: ts.SourceFile;
}

const sources = readSources(SRC);

function readSources(folder: string): Source[] {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  const paths = files.filter((path) => /\.tsx?$/.test(path));
  return paths.map((path) => {
    const tree = ts.createSourceFile(
      path,
      readFileSync(join(folder, path), 'utf8'),
      ts.ScriptTarget.Latest,
      true,
    );
    return { path, layer: path.split(/[\\/]/)[0] ?? '', imports: listImports(tree), tree };
  });
}

function listImports(tree: ts.SourceFile): Import[] {
  const imports: Import[] = [];
  const visit = (node: ts.Node): void => {
    if ((ts.isImportDeclaration(node) || ts.isExportDeclaration(node)) && node.moduleSpecifier) {
      const specifier = (node.moduleSpecifier as ts.StringLiteral).text;
      const bindings = ts.isImportDeclaration(node) ? node.importClause?.namedBindings : undefined;
      const elements = bindings && ts.isNamedImports(bindings) ? bindings.elements : [];
      const names = elements.map((element) => (element.propertyName ?? element.name).text);
      imports.push({ specifier, names });
    } else if (ts.isCallExpression(node) && node.expression.kind === ts.SyntaxKind.ImportKeyword) {
      const [argument] = node.arguments;
      if (argument && ts.isStringLiteral(argument)) imports.push({ specifier: argument.text, names: [] });
    }
    ts.forEachChild(node, visit);
  };
  visit(tree);
  return imports;
}

/** Resolves a relative import to a path within src/, with forward slashes and without the file extension. */
function resolveImport({ path }: Source, specifier: string): string | undefined {
  if (!specifier.startsWith('.')) return undefined;
  const target = relative(SRC, resolve(SRC, dirname(path), specifier));
  return target.replaceAll('\\', '/').replace(/\.(ts|cjs)$/, '');
}

const isWithin = (path: string, entry: string): boolean => path === entry || path.startsWith(`${entry}/`);

describe('the layers', () => {
  test('match the folders of src/', () => {
    const folders = readdirSync(SRC, { withFileTypes: true }).filter((entry) => entry.isDirectory());
    expect(folders.map(({ name }) => name).sort()).toEqual(Object.keys(ALLOWED_IMPORTS).sort());
  });

  test('import only what their rules allow', () => {
    const violations = sources.flatMap((source) => {
      const allowed = ALLOWED_IMPORTS[source.layer];
      // The entry points at the top of src/ may re-export from any layer.
      if (!allowed) return [];
      const mayImport = (target: string): boolean =>
        [source.layer, ...allowed].some((entry) => isWithin(target, entry));
      return source.imports
        .flatMap(({ specifier }) => resolveImport(source, specifier) ?? [])
        .filter((target) => !mayImport(target))
        .map((target) => `${source.path} -> ${target}`);
    });
    expect(violations).toEqual([]);
  });

  test('have no rule that allows an entry point', () => {
    const allowed = Object.values(ALLOWED_IMPORTS).flat();
    const layers = Object.keys(ALLOWED_IMPORTS);
    const outsideLayers = allowed.filter((entry) => !layers.some((layer) => isWithin(entry, layer)));
    expect(outsideLayers).toEqual([]);
  });

  test.each([
    ['cli', 'console'],
    ['console', 'cli'],
  ])('keep %s/ independent of %s/', (folder, forbidden) => {
    const violations = readSources(join(ROOT, folder)).filter(({ imports }) =>
      imports.some(({ specifier }) => specifier.includes(`../${forbidden}/`)),
    );
    expect(violations.map(({ path }) => path)).toEqual([]);
  });

  test('have acyclic import rules', () => {
    const toLayer = (entry: string): string => entry.split('/')[0] ?? '';
    const graph = Object.entries(ALLOWED_IMPORTS).map(([layer, all]) => [layer, all.map(toLayer)] as const);
    expect(findCycles(new Map(graph))).toEqual([]);
  });

  test('do not compare policy names outside the policy modules', () => {
    // Match only comparisons whose other operand mentions a policy, because `set` is also the name of an
    // operation and `leader` is also the name of a role.
    const name = `'(?:${POLICIES.join('|')})'`;
    const comparison = new RegExp(`policy\\S* [=!]== ${name}|${name} [=!]== \\S*policy`, 'i');
    const violations = sources.filter(
      ({ path, tree }) => !path.includes('policies') && comparison.test(tree.text),
    );
    expect(violations.map(({ path }) => path)).toEqual([]);
  });

  test('contain no replica component that imports another component', () => {
    // Each subfolder of replica/ is a component, except the shared ones: core, state and sync.
    const getComponent = (path: string): string | undefined =>
      /^replica[\\/](?!core|state|sync)([\w-]+)[\\/]/.exec(path)?.[1];
    const violations = sources.flatMap(({ path, imports }) =>
      imports.flatMap(({ specifier }) => {
        if (!path.startsWith('replica')) return [];
        // replica.ts is exempt, because it wires the components together.
        if (path.endsWith('replica.ts')) return [];
        const target = relative(SRC, resolve(SRC, dirname(path), specifier));
        const component = getComponent(target);
        if (component === undefined || component === getComponent(path)) return [];
        return [`${path} -> ${specifier}`];
      }),
    );
    expect(violations).toEqual([]);
  });

  test('have no import cycles', () => {
    const graph = new Map<string, string[]>();
    for (const { path, imports } of sources) {
      const relativeImports = imports.filter(({ specifier }) => specifier.startsWith('.'));
      const targets = relativeImports.map(({ specifier }) => resolve(SRC, dirname(path), specifier));
      const files = targets.map((target) => relative(SRC, target));
      graph.set(path, files);
    }
    expect(findCycles(graph)).toEqual([]);
  });

  test('that are pure import only pure packages', () => {
    const violations = sources
      .filter(({ layer }) => PURE.includes(layer))
      .flatMap(({ path, imports }) =>
        imports
          .filter(({ specifier }) => !specifier.startsWith('.'))
          .filter(({ specifier, names }) => {
            if (!PURE_PACKAGES.includes(specifier)) return true;
            const allowed = PURE_NAMES[specifier];
            return allowed !== undefined && names.some((name) => !allowed.includes(name));
          })
          .map(({ specifier, names }) => `${path} -> ${specifier} ${names.join(', ')}`),
      );
    expect(violations).toEqual([]);
  });

  test('that are pure use no clock, timer, randomness, promise or environment', () => {
    const violations = sources.filter(({ layer }) => PURE.includes(layer)).flatMap(findImpurities);
    expect(violations).toEqual([]);
  });
});

function findImpurities({ path, tree }: Source): string[] {
  const found: string[] = [];
  const report = (node: ts.Node, what: string): void => {
    found.push(`${path}:${tree.getLineAndCharacterOfPosition(node.getStart()).line + 1} ${what}`);
  };
  const visit = (node: ts.Node): void => {
    const isAccessedProperty = ts.isPropertyAccessExpression(node.parent) && node.parent.name === node;
    const isProperty = isAccessedProperty || ts.isPropertySignature(node.parent);
    const isImpureName = ts.isIdentifier(node) && IMPURE.test(node.text);
    if (isImpureName && !isProperty) report(node, node.text);
    if (ts.isPropertyAccessExpression(node) && node.getText() === 'Math.random') report(node, 'Math.random');
    if (ts.isAwaitExpression(node)) report(node, 'await');
    ts.forEachChild(node, visit);
  };
  ts.forEachChild(tree, visit);
  return found;
}

function findCycles(graph: ReadonlyMap<string, readonly string[]>): string[] {
  const cycles: string[] = [];
  const done = new Set<string>();
  const walk = (path: string, trail: readonly string[]): void => {
    const at = trail.indexOf(path);
    if (at >= 0) {
      cycles.push([...trail.slice(at), path].join(' -> '));
      return;
    }
    if (done.has(path)) return;
    for (const next of graph.get(path) ?? []) walk(next, [...trail, path]);
    done.add(path);
  };
  for (const path of graph.keys()) walk(path, []);
  return cycles;
}
