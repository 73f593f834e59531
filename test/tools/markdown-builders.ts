/* The pieces of Markdown from which the generated sections of docs/reference are built. */

export const code = (text: string): string => (text === '' ? '' : `\`${text}\``);
export const fence = (language: string, text: string): string => `\`\`\`${language}\n${text.trim()}\n\`\`\``;
export const toSentence = (text: string): string =>
  text.replace(/^./, (first) => first.toUpperCase()).replace(/\.?$/, '.');

/** Escapes `<` and `*` outside of code, where Markdown would read them as a tag or as emphasis. */
export const escapeProse = (text: string): string =>
  text.replace(/```[^]*?```|`[^`]*`|\*\*|[<*]/g, (match) => (match.length === 1 ? `\\${match}` : match));

export function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n');
}
