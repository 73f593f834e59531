/**
 * Rewrites a command of a hint as the user would type it in the folder where the peer was started.
 * @param program such as `node cli.js`, or empty if the peer does not know it
 * @param loginCommand such as `node cli.js host1 console`, or empty
 */
export function formatCommand(command: string, program: string, loginCommand: string): string {
  const withConfig = loginCommand.replace(/ console$/, '');
  const completed = withConfig ? command.replace(/^rumeur <config>/, withConfig) : command;
  return program ? completed.replace(/^rumeur\b/, program) : completed;
}
