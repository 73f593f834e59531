import { RumeurError, toRumeurError } from '../src/model/base/errors.js';
import { containsInvitation, parseArgv, type Invocation } from './argv.js';
import { EXIT, getExitCode } from './exit-codes.js';
import { exitOnClosedOutput, formatError, flushOutput, printDiagnostic, print } from './output.js';
import { COMMANDS } from './command-registry.js';
import { VERSION } from '../src/model/base/package-version.js';
import { PROGRAM_NAME } from './program-name.js';
import { hasDefaultPeer } from './default-config.js';

/** Runs one command line and ends the process with its exit code. */
export async function main(argv: readonly string[]): Promise<void> {
  // Writes over the arguments, which every user can see in the list of processes.
  if (argv.some(containsInvitation)) process.title = 'rumeur';
  exitOnClosedOutput();
  const code = await runCommandLine(argv);
  await flushOutput();
  // What may still be open, such as a connection that a hung peer does not close, must not hold us.
  process.exit(code);
}

async function runCommandLine(argv: readonly string[]): Promise<number> {
  const defaultUrl = process.env['RUMEUR_URL'] === '' ? undefined : process.env['RUMEUR_URL'];
  try {
    return await runInvocation(parseArgv(argv, defaultUrl, hasDefaultPeer()), defaultUrl);
  } catch (thrown) {
    const error = toRumeurError(thrown);
    printDiagnostic(formatError(error));
    return getExitCode(error.code);
  }
}

async function runInvocation(invocation: Invocation, defaultUrl: string | undefined): Promise<number> {
  if (invocation.kind === 'unknown') throw await unknownCommandError(invocation.word);
  if (invocation.kind === 'incomplete') throw await incompleteCommandError(invocation.word);
  const { buildHelp: helpText, parseCommand } = await import('./help-and-options.js');
  if (invocation.kind === 'version') {
    await print(`${VERSION}\n`);
    return EXIT.done;
  }
  if (invocation.kind === 'usage') {
    printDiagnostic((await helpText(undefined)).trimEnd());
    return EXIT.usage;
  }
  if (invocation.kind === 'help') {
    await print(await helpText(invocation.command));
    return EXIT.done;
  }
  const { command } = await COMMANDS[invocation.command].load();
  const { args, options, globals } = parseCommand(invocation.command, command, invocation.rest);
  const { CliSession: Session } = await import('./session.js');
  const session = new Session(invocation.config, globals, defaultUrl);
  try {
    return (await command.run({ arguments: args, options, session })) ?? EXIT.done;
  } finally {
    session.close();
  }
}

/** One word alone: a config without a command, or a command that does not exist. */
async function incompleteCommandError(word: string): Promise<RumeurError> {
  const { findConfig } = await import('./target-peer.js');
  try {
    findConfig(word);
  } catch (error) {
    return /[./\\]/.test(word) && error instanceof RumeurError ? error : await unknownCommandError(word);
  }
  return new RumeurError('ARGUMENT_INVALID', `no command after the config ${JSON.stringify(word)}`, {
    hint: `for example: ${PROGRAM_NAME} ${word} start, or: ${PROGRAM_NAME} ${word} get <key>`,
  });
}

async function unknownCommandError(word: string): Promise<RumeurError> {
  const { suggestCommand: nearestCommand } = await import('./suggest-command.js');
  const nearest = nearestCommand(word);
  const hint = nearest === undefined ? '' : `did you mean ${nearest}? `;
  return new RumeurError('ARGUMENT_INVALID', `unknown command ${JSON.stringify(word)}`, {
    hint: `${hint}${PROGRAM_NAME} --help lists the commands`,
  });
}
