import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Runs a command, and returns its output without the last line break. It rejects unless the exit code is 0. */
export type RunCommand = (args: readonly string[], stdin?: string) => Promise<string>;

const execute = promisify(execFile);

export function bindProgram(program: string, leadingArgs: readonly string[]): RunCommand {
  return async (args, stdin) => {
    const running = execute(program, [...leadingArgs, ...args], { maxBuffer: Infinity });
    running.child.stdin?.end(stdin);
    const { stdout } = await running;
    return stdout.trimEnd();
  };
}
