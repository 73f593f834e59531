import { RumeurError, toRumeurError } from '../src/model/base/errors.ts';
import { containsInvitation, parseArgv, type Invocation } from './argv.ts';
import { exitDespiteHungDisk } from './exit.ts';
import { EXIT, getExitCode } from './exit-codes.ts';
import {
  exitOnOutputError,
  formatError,
  flushOutput,
  printDiagnostic,
  print,
  setHintFormat,
} from './output.ts';
import { formatFix } from './format/link-failure.ts';
import { COMMANDS } from './command-registry.ts';
import { VERSION } from '../src/model/base/package-version.ts';
import { PROGRAM_NAME } from './program-name.ts';
import { buildHelp, parseCommand } from './command-parser-and-help.ts';
import { CliSession } from './cli-session.ts';
import { findConfig } from './target-peer.ts';
import { suggestCommand } from './suggest-command.ts';
import { hasDefaultPeer } from './find-default-config.ts';
import { findMarkedVariables } from '../src/config/variable-names.ts';
import { quoteArgument } from '../src/model/base/quote-argument.ts';

/** Runs one command line and ends the process with its exit code. */
export async function main(argv: readonly string[]): Promise<void> {
  // Hide the invitation from the process list, where all users could read it. Setting the title overwrites
  // the arguments.
  if (argv.some(containsInvitation)) process.title = 'rumeur';
  exitOnOutputError();
  exitDespiteHungDisk();
  const code = await runCommandLine(argv);
  await flushOutput();
  // Exit explicitly, because an open connection to a hung peer would keep the process alive.
  process.exit(code);
}

async function runCommandLine(argv: readonly string[]): Promise<number> {
  setHintCommand(`${PROGRAM_NAME} <config>`);
  try {
    Object.assign(process.env, findMarkedVariables(process.env));
    const defaultUrl = process.env['RUMEUR_URL'] === '' ? undefined : process.env['RUMEUR_URL'];
    // The completion scripts pass an unfinished command line, which `parseArgv` would reject.
    if (argv[0] === 'complete' && argv[1] === '--') {
      const { printCandidates } = await import('./print-candidates.ts');
      await printCandidates(argv.slice(2));
      return EXIT.done;
    }
    const invocation = await parseArgv(argv, defaultUrl, hasDefaultPeer());
    return await runInvocation(invocation, defaultUrl);
  } catch (thrown) {
    return reportFailure(thrown);
  }
}

/** @param command the start of a command line that targets the peer */
function setHintCommand(command: string): void {
  setHintFormat((text) => formatFix(text, hidePasswords(command)));
}

/** Returns the exit code. */
function reportFailure(thrown: unknown): number {
  const error = toRumeurError(thrown);
  printDiagnostic(hidePasswords(formatError(error)));
  return getExitCode(error.code);
}

/** Any error can quote an argument, and any argument can be a URL with a password. */
function hidePasswords(text: string): string {
  let hidden = text;
  for (const argument of [...process.argv, process.env['RUMEUR_URL'] ?? '']) {
    const credentials = /:\/\/([^:/]*:.*@)/.exec(argument)?.[1];
    if (credentials !== undefined) hidden = hidden.replaceAll(credentials, '***@');
  }
  return hidden;
}

async function runInvocation(invocation: Invocation, defaultUrl: string | undefined): Promise<number> {
  if (invocation.kind === 'unknown') throw unknownCommandError(invocation.word);
  if (invocation.kind === 'incomplete') throw incompleteCommandError(invocation.word);
  if (invocation.kind === 'version') {
    await print(`${VERSION}\n`);
    return EXIT.done;
  }
  if (invocation.kind === 'usage') {
    const help = await buildHelp(undefined);
    printDiagnostic(help.trimEnd());
    return EXIT.usage;
  }
  if (invocation.kind === 'help') {
    await print(await buildHelp(invocation.command));
    return EXIT.done;
  }
  const { command } = await COMMANDS[invocation.command].load();
  const { args, options, globals } = parseCommand(invocation.command, command, invocation.rest);
  const cliSession = new CliSession(invocation.config, globals, defaultUrl);
  setHintCommand(cliSession.command);
  try {
    return (await command.run({ arguments: args, options, cliSession })) ?? EXIT.done;
  } catch (thrown) {
    return reportFailure(thrown);
  } finally {
    cliSession.close();
  }
}

/**
 * Builds the error for a command line with a single word. The word is either a config without a command, or
 * an unknown command.
 */
function incompleteCommandError(word: string): RumeurError {
  try {
    findConfig(word);
  } catch (error) {
    const looksLikePath = /[./\\]/.test(word);
    return looksLikePath && error instanceof RumeurError ? error : unknownCommandError(word);
  }
  const command = `${PROGRAM_NAME} ${quoteArgument(word)}`;
  return new RumeurError('ARGUMENT_INVALID', `missing command after the config ${JSON.stringify(word)}`, {
    hint: `add a command, for example \`${command} start\` or \`${command} get <key>\``,
  });
}

function unknownCommandError(word: string): RumeurError {
  const nearest = suggestCommand(word);
  const hint = nearest === undefined ? '' : `did you mean ${nearest}? `;
  return new RumeurError('ARGUMENT_INVALID', `unknown command ${JSON.stringify(word)}`, {
    hint: `${hint}${PROGRAM_NAME} --help lists the commands`,
  });
}
