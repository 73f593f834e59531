import { describe, expect, test } from '@jest/globals';
import { execFileSync } from 'node:child_process';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { ERROR_CODES } from '../../src/model/base/errors.ts';
import { parseConfig } from '../../src/config/config.ts';
import { bucketStatus, peerInfo, peerSync, status } from '../../src/contract/schemas/status.ts';
import { createCounters } from '../../src/replica/core/replica-core.ts';
import {
  parseCodeBlocks,
  extractProse,
  readPage,
  readPages,
  ROOT,
  type MarkdownPage,
} from '../tools/markdown.ts';
import { longTest } from '../tools/long.ts';
import ts from 'typescript';

const pages = readPages();
const readme = readPage('README.md');

describe('links', () => {
  test('on every page point to an existing file and heading', () => {
    const broken = pages.flatMap((page) =>
      extractLinks(page)
        .filter((link) => !isValidLink(page, link))
        .map((link) => `${page.path}: ${link}`),
    );
    expect(broken).toEqual([]);
  });

  longTest(
    'on published pages point to published files',
    () => {
      const args = ['pack', '--dry-run', '--ignore-scripts', '--json'];
      const output = execFileSync('npm', args, { cwd: ROOT, encoding: 'utf8', stdio: 'pipe' });
      const [{ files }] = JSON.parse(output) as [{ files: { path: string }[] }];
      const paths = files.map(({ path }) => path);
      const isPublished = (target: string): boolean =>
        paths.some((path) => path === target || path.startsWith(posix.join(target, '/')));
      const broken: string[] = [];
      for (const path of paths.filter((name) => name.endsWith('.md'))) {
        const text = readFileSync(join(ROOT, path), 'utf8');
        for (const link of extractLinks({ path, text })) {
          if (link.startsWith('#')) continue;
          const [file = ''] = link.split('#');
          const target = posix.join(dirname(path), file);
          if (!isPublished(target)) broken.push(`${path}: ${link}`);
        }
      }
      expect(paths).toContain('docs/reference/config.md');
      // This page leads into the source, which only the repository has.
      expect(broken).toEqual(['README.md: docs/internals/architecture.md']);
    },
    120_000,
  );

  test('are detected by the link checker', () => {
    const errors = readPage('docs/reference/errors.md');
    expect(extractLinks(errors)).toContain('limits.md#when-the-heap-is-full');
    expect(isValidLink(errors, 'limits.md#when-the-heap-is-full')).toBe(true);
    expect(isValidLink(errors, 'limits.md#no-such-heading')).toBe(false);
  });
});

test('docs/index.md, which is also the sidebar of the site, lists each page once, by its title', () => {
  const index = readPage('docs/index.md');
  const others = pages.filter(({ path }) => path.startsWith('docs/') && path !== index.path);
  const expected = others.map(({ path, text }) => {
    const title = /^# (.*)$/m.exec(text)?.[1] ?? '';
    return `- [${title}](${posix.relative('docs', path)})`;
  });
  expect(index.text.match(/^- .*/gm)?.toSorted()).toEqual(expected.toSorted());
});

describe('source files that the docs name', () => {
  const SOURCE_FOLDERS = ['bench', 'cli', 'console', 'scripts', 'simulator', 'src', 'test'];
  /** A code span that consists of a path, without wildcards or placeholders. */
  const PATH_SPAN = /(?<=`)\w[\w./-]*(?=`)/g;

  const sourcePaths = SOURCE_FOLDERS.flatMap((folder) => {
    const names = readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' });
    return names.map((name) => `${folder}/${name.replaceAll('\\', '/')}`);
  });

  function isMissing(name: string): boolean {
    const isFullPath = SOURCE_FOLDERS.some((folder) => name.startsWith(`${folder}/`));
    if (isFullPath) return !existsSync(join(ROOT, name));
    // A page may shorten the path of a TypeScript file if the context gives its folder.
    if (name.endsWith('.ts')) return !sourcePaths.some((path) => path.endsWith(`/${name}`));
    return false;
  }

  function listMissing(page: MarkdownPage): string[] {
    const names = extractProse(page).match(PATH_SPAN) ?? [];
    return names.filter(isMissing).map((name) => `${page.path}: ${name}`);
  }

  test('exist', () => {
    expect(pages.flatMap(listMissing)).toEqual([]);
  });

  test('are reported if they do not exist', () => {
    const text = '`src/replica`, `replica.ts`, `src/gone` and `gone.ts`';
    expect(listMissing({ path: 'a.md', text })).toEqual(['a.md: src/gone', 'a.md: gone.ts']);
  });
});

test('each alert is documented and links to a runbook', () => {
  const alerts = readFileSync(join(ROOT, 'docs/monitoring/alerts.yml'), 'utf8');
  const names = [...alerts.matchAll(/- alert: (\w+)/g)].map(([, name = '']) => name);
  const runbooks = [...alerts.matchAll(/runbook: (\S+)/g)].map(([, link = '']) => link);
  expect(names.length).toBeGreaterThan(5);
  expect(runbooks).toHaveLength(names.length);
  expect(runbooks.filter((link) => !isValidLink(readme, link))).toEqual([]);
  const { text } = readPage('docs/guides/monitoring.md');
  expect(names.filter((name) => !text.includes(`\`${name}\``))).toEqual([]);
});

/** Returns the target of each `[text](target)` that points into the repository. */
const extractLinks = (page: MarkdownPage): string[] =>
  [...extractProse(page).matchAll(/\]\(([^)\s]+)\)/g)]
    .map(([, link = '']) => link)
    .filter((link) => !/^https?:/.test(link));

function isValidLink(page: MarkdownPage, link: string): boolean {
  const [file = '', anchor] = link.split('#');
  const path = file === '' ? page.path : posix.join(dirname(page.path), file);
  if (!existsSync(join(ROOT, path))) return false;
  if (anchor === undefined) return true;
  const target = pages.find((candidate) => candidate.path === path);
  return target !== undefined && listAnchors(target).includes(anchor);
}

/** Returns the anchors that GitHub generates for the headings. */
const listAnchors = (page: MarkdownPage): string[] =>
  [...extractProse(page).matchAll(/^#+ (.*)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-'),
  );

describe('config examples', () => {
  for (const page of pages) {
    const examples = parseCodeBlocks(page).filter(
      ({ language, text }) => language === 'json' && /"port"|"buckets": \{/.test(text),
    );
    for (const { text, heading } of examples) {
      test(`${page.path}, ${heading}`, () => {
        // A config for `openShared` needs no port.
        const config = { port: 3001, ...(JSON.parse(text) as object) };
        expect(parseConfig(config).port).toBeGreaterThan(0);
      });
    }
  }
});

describe('docs/reference', () => {
  /** Returns the names that a section of status.md lacks. */
  const findMissing = (heading: string, names: readonly string[]): string[] => {
    const sections = extractProse(readPage('docs/reference/status.md')).split(/^## /m);
    const text = sections.find((section) => section.startsWith(`${heading}\n`)) ?? '';
    return names.filter((name) => !text.includes(`\`${name}\``));
  };

  test('gives a remedy for every error code', () => {
    const { text } = readPage('docs/reference/errors.md');
    // Matches a code, its facts in parentheses, and a text of at least ten characters.
    const explained = text.match(/(?<=^- `)[A-Z_]+(?=` \([^)]*\): .{10})/gm);
    expect(explained).toEqual(ERROR_CODES);
  });

  test('lists every log event', () => {
    const events = findLogEvents();
    expect(events).toEqual(expect.arrayContaining(['connected', 'divergence', 'remote-close']));
    expect(findMissing('Logs', events)).toEqual([]);
  });

  test('lists every field of status and getPeers, and every counter', () => {
    const writes = status.shape.latency.shape.writes.unwrap();
    const schemas = [status, bucketStatus, peerSync, peerInfo, status.shape.latency, writes];
    const fields = schemas.flatMap(({ shape }) => Object.keys(shape));
    expect(fields).toEqual(expect.arrayContaining(['inSync', 'rttMs', 'behind', 'successRate']));
    const counters = Object.keys(createCounters());
    expect(findMissing('Status', [...fields, ...counters])).toEqual([]);
  });
});

test('docs/internals/simulator.md lists every field of simulate --json', () => {
  const fields = ['ExperimentOptions', 'ExperimentResult', 'HopStats'].flatMap((name) => [
    ...listProperties('../simulator/experiment/options.ts', name),
    ...listProperties('../simulator/experiment/measurement-window.ts', name),
  ]);
  expect(fields).toEqual(expect.arrayContaining(['partitionMs', 'byDeltas', 'afterMs', 'mean']));
  const text = extractProse(readPage('docs/internals/simulator.md'));
  expect(fields.filter((name) => !text.includes(`\`${name}\``))).toEqual([]);
});

describe('the API reference', () => {
  longTest(
    'documents every export and public method, and builds without warnings',
    () => {
      const typedoc = join(ROOT, 'node_modules/typedoc/bin/typedoc');
      const output = execFileSync(process.execPath, [typedoc, '--emit', 'none'], {
        cwd: ROOT,
        encoding: 'utf8',
        stdio: 'pipe',
      });
      expect(output).not.toContain('warning');
    },
    60_000,
  );
});

const parseSource = (path: string): ts.SourceFile =>
  ts.createSourceFile(path, readFileSync(path, 'utf8'), ts.ScriptTarget.Latest, true);

/** Returns the event names in all calls of `turn.log(level, event, ...)` in src/replica. */
function findLogEvents(): string[] {
  const folder = join(ROOT, 'src/replica');
  const events: string[] = [];
  const visit = (node: ts.Node): void => {
    if (
      ts.isCallExpression(node) &&
      ts.isPropertyAccessExpression(node.expression) &&
      node.expression.name.text === 'log'
    ) {
      const event = node.arguments[1];
      if (event === undefined || !ts.isStringLiteral(event)) {
        throw new Error(`the log event name is not a string literal: ${node.getText()}`);
      }
      events.push(event.text);
    }
    ts.forEachChild(node, visit);
  };
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  for (const file of files.filter((name) => name.endsWith('.ts'))) visit(parseSource(join(folder, file)));
  return events;
}

/** Returns the property names of an interface, including nested ones. */
function listProperties(file: string, name: string): string[] {
  const properties: string[] = [];
  const collect = (node: ts.Node): void => {
    if (ts.isPropertySignature(node)) properties.push(node.name.getText());
    ts.forEachChild(node, collect);
  };
  parseSource(join(ROOT, 'src', file)).forEachChild((node) => {
    if (ts.isInterfaceDeclaration(node) && node.name.text === name) collect(node);
  });
  return properties;
}
