import { readdirSync, readFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';

/** The line between the head and the body of a table. */
const TABLE_RULE = /^\|[-| ]+\|$/;
const UNESCAPED_PIPE = /(?<!\\)\|/;
/** Hidden folders, and the output of TypeDoc. */
const SKIPPED_FOLDER = /^(\.|api$)/;

export const ROOT = fileURLToPath(new URL('../..', import.meta.url));

export interface MarkdownPage {
  /** The path relative to the repository root, with forward slashes. */
  readonly path: string;
  readonly text: string;
}

export interface Block {
  readonly language: string;
  readonly text: string;
  /** The heading of the section that contains the block. */
  readonly heading: string;
}

const listFolders = (folder: string): string[] => [
  folder,
  ...readdirSync(join(ROOT, folder), { withFileTypes: true })
    .filter((entry) => entry.isDirectory() && !SKIPPED_FOLDER.test(entry.name))
    .flatMap((entry) => listFolders(`${folder}/${entry.name}`)),
];

/** Reads the Markdown files in the repository root and under docs/, skipping build output. */
export function readPages(): MarkdownPage[] {
  return ['.', ...listFolders('docs')].flatMap((folder) =>
    readdirSync(join(ROOT, folder))
      .filter((name) => name.endsWith('.md'))
      .map((name) => {
        const file = join(ROOT, folder, name);
        return { path: relative(ROOT, file).replaceAll('\\', '/'), text: readFileSync(file, 'utf8') };
      }),
  );
}

export function readPage(path: string): MarkdownPage {
  const page = readPages().find((candidate) => candidate.path === path);
  if (page === undefined) throw new Error(`${path} is missing`);
  return page;
}

/** Returns the fenced code blocks, in order. */
export function parseCodeBlocks(page: MarkdownPage): Block[] {
  const blocks: Block[] = [];
  let heading = '';
  let open: { language: string; lines: string[] } | undefined;
  for (const line of page.text.split('\n')) {
    const fence = /^```(\w*)/.exec(line);
    if (fence !== null && open === undefined) {
      open = { language: fence[1] ?? '', lines: [] };
    } else if (fence !== null && open !== undefined) {
      blocks.push({ language: open.language, text: open.lines.join('\n'), heading });
      open = undefined;
    } else if (open !== undefined) {
      open.lines.push(line);
    } else {
      heading = /^#+ (.*)$/.exec(line)?.[1] ?? heading;
    }
  }
  if (open !== undefined) throw new Error(`${page.path}: a block under '${heading}' is not closed`);
  return blocks;
}

/** Returns the text outside fenced code blocks. */
export const extractProse = (page: MarkdownPage): string => page.text.replace(/^```.*?^```$/gms, '');

/** Returns the body rows of all tables with at least `columns` columns. */
export function parseTableRows(page: MarkdownPage, columns: number): string[][] {
  const lines = extractProse(page).split('\n');
  const rows: string[][] = [];
  for (const [i, line] of lines.entries()) {
    if (!line.startsWith('|') || TABLE_RULE.test(line)) continue;
    const isHead = TABLE_RULE.test(lines[i + 1] ?? '');
    if (isHead) continue;
    const cells = line.slice(1, -1).split(UNESCAPED_PIPE);
    if (cells.length >= columns) rows.push(cells.map((cell) => cell.trim()));
  }
  return rows;
}
