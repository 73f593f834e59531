const PLAIN_WORD = /^[\p{L}\p{N}_./:-]+$/u;
/** What bash and zsh interpret even in double quotes. A network path of Windows starts with two backslashes. */
const ACTIVE_IN_DOUBLE_QUOTES = /["$`!]|\\$|.\\\\/s;

/** Quotes an argument for a printed command. It prefers double quotes, which PowerShell and cmd.exe accept too. */
export function quoteArgument(text: string): string {
  if (PLAIN_WORD.test(text)) return text;
  if (!ACTIVE_IN_DOUBLE_QUOTES.test(text)) return `"${text}"`;
  return `'${text.replaceAll("'", String.raw`'\''`)}'`;
}
