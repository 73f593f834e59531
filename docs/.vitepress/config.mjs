// The site is built from the repository's Markdown as it is. The README is the home page.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGE = /^((docs|deploy)\/.+|[^/]+)\.md$/;

/** The reading order of each folder. Pages that are not listed follow in alphabetical order. */
const ORDER = {
  docs: 'index getting-started tour tour.fr consistency supported-range known-issues glossary',
  'docs/guides':
    'without-redis nextjs embed client testing buckets caching changes views offline presence sessions idempotency locks transactions placement connectors sinks cluster sizing security proxies kubernetes monitoring backup import change-config move-peer replace-peer deploy upgrade troubleshooting',
  'docs/reference': 'cli config library adapters http events errors status metrics logs limits permissions',
  'docs/internals':
    'architecture invariants replication gossip consensus transactions placement sessions connectors security ageing storage log-format backup-format protocol simulator robustness benchmarks decisions',
};

function buildGroup(text, folder) {
  const files = existsSync(join(ROOT, folder)) ? readdirSync(join(ROOT, folder)).sort() : [];
  const names = files.filter((file) => file.endsWith('.md')).map((file) => file.slice(0, -'.md'.length));
  const ordered = new Set([...ORDER[folder].split(' ').filter((name) => names.includes(name)), ...names]);
  const items = [...ordered].map((name) => ({
    text: /^# (.*)$/m.exec(readFileSync(join(ROOT, folder, `${name}.md`), 'utf8'))?.[1] ?? name,
    link: `/${folder}/${name === 'index' ? '' : name}`,
  }));
  return { text, items, collapsed: false };
}

/** A markdown-it rule. A link to a file that is not a page, such as a source file, becomes its path. */
function adaptLinks({ tokens, env }) {
  const inline = tokens.flatMap(({ children }) => children ?? []);
  for (const [index, token] of inline.entries()) {
    const href = token.type === 'link_open' ? token.attrGet('href') : '#';
    if (/^(#|\/|\w+:)/.test(href) || !env.relativePath) continue;
    const [file, anchor] = href.split('#');
    const path = posix.join(posix.dirname(env.relativePath), file);
    if (path === 'README.md') token.attrSet('href', anchor ? `/#${anchor}` : '/');
    if (PAGE.test(path)) continue;
    if (!existsSync(join(ROOT, path))) throw new Error(`${env.relativePath}: dead link ${href}`);
    const close = inline.find(({ type }, later) => later > index && type === 'link_close');
    Object.assign(token, { type: 'html_inline', content: `<abbr title="${path} in the repository">` });
    Object.assign(close, { type: 'html_inline', content: '</abbr>' });
  }
}

/** A markdown-it rule. It copies the column heading to each cell, for the stacked tables on a phone. */
function labelCells({ tokens }) {
  let headings = [];
  let column = 0;
  for (const [index, token] of tokens.entries()) {
    if (token.type === 'table_open') headings = [];
    else if (token.type === 'tr_open') column = 0;
    else if (token.type === 'th_open') headings.push(tokens[index + 1].content.replaceAll('`', ''));
    else if (token.type === 'td_open') token.attrSet('data-label', headings[column++]);
  }
}

/**
 * A Vite plugin. The root of the site is the repository, where Vite cannot find the packages of VitePress, and
 * would take the pages of the examples for its own. The packages are ES modules, so they need no bundling.
 */
const skipDependencyBundling = {
  name: 'skip-dependency-bundling',
  enforce: 'post',
  config(config) {
    config.optimizeDeps = { noDiscovery: true, include: [] };
  },
};

/** A Vite plugin. The search box names its index by this URL, which Vite 6 would warn about. */
const resolveSearchIndex = {
  name: 'resolve-search-index',
  resolveId: (id) => (id === '/@localSearchIndex' ? id : null),
};

export default {
  title: 'Rumeur',
  description: 'A peer-to-peer key-value database for Node.js',
  srcDir: '..',
  srcExclude: ['docs/api/**', '{bench,cli,console,coverage,examples,scripts,simulator,src,test}/**'],
  rewrites: { 'README.md': 'index.md' },
  // These links lead to the reader's own peer.
  ignoreDeadLinks: 'localhostLinks',
  head: [['link', { rel: 'icon', href: 'data:,' }]],
  vite: { plugins: [skipDependencyBundling, resolveSearchIndex] },
  markdown: {
    // The same anchors as on GitHub, so that a link works in both places.
    anchor: {
      slugify: (heading) =>
        heading
          .toLowerCase()
          .replace(/[^\p{L}\p{N}\s_-]/gu, '')
          .replaceAll(' ', '-'),
    },
    // `{ key }` is text in these pages, not a list of attributes.
    attrs: { disable: true },
    // Shiki has no grammar for these, and would warn at every block.
    languages: ['hex', 'haproxy'].map((name) => ({ name, scopeName: `source.${name}`, patterns: [] })),
    languageAlias: { cjs: 'js' },
    config(md) {
      md.core.ruler.push('adapt-links', adaptLinks);
      md.core.ruler.push('label-cells', labelCells);
    },
  },
  themeConfig: {
    search: { provider: 'local' },
    outline: [2, 3],
    nav: [
      { text: 'Docs', link: '/docs/' },
      { text: 'Contributing', link: '/CONTRIBUTING' },
      { text: 'Security', link: '/SECURITY' },
      { text: 'Changelog', link: '/CHANGELOG' },
    ],
    sidebar: [
      buildGroup('Start here', 'docs'),
      buildGroup('Guides', 'docs/guides'),
      buildGroup('Reference', 'docs/reference'),
      buildGroup('Internals', 'docs/internals'),
    ],
  },
};
