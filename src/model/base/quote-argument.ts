/** Quotes a path or a URL for a printed command. bash, zsh, PowerShell and cmd.exe all accept double quotes. */
export const quoteArgument = (text: string): string =>
  /^[\p{L}\p{N}_./:-]+$/u.test(text) ? text : `"${text}"`;
