// The site is built from the repository's Markdown as it is. The README is the home page.
import { existsSync, readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const PAGE = /^((docs|deploy)\/.+|[^/]+)\.md$/;

/** Each section of docs/index.md is one group, with the pages that it lists. */
function buildSidebar() {
  const index = readFileSync(join(ROOT, 'docs/index.md'), 'utf8');
  const sections = index.split(/^## /m).slice(1);
  return sections.map((section) => {
    const [heading] = section.split('\n');
    const links = [...section.matchAll(/^- \[(.*)\]\((.*)\.md\)$/gm)];
    const items = links.map(([, text, path]) => ({ text, link: `/docs/${path}` }));
    return { text: heading, items, collapsed: false };
  });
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
    languageAlias: { cjs: 'js', mjs: 'js' },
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
    sidebar: buildSidebar(),
  },
};
