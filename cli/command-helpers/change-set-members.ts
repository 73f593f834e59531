import { getArgument, getRestArguments, type CommandContext } from '../command.ts';
import { printResult } from '../output.ts';

/**
 * Adds or removes the set members that follow the key on the command line. Prints how many were added or
 * removed.
 */
export async function changeSetMembers(event: 'sadd' | 'srem', context: CommandContext): Promise<undefined> {
  const { cliSession } = context;
  const key = getArgument(context, 0);
  const client = await cliSession.connect();
  const { value } = await client.call(event, key, getRestArguments(context, 1), cliSession.eventOptions());
  const changed = 'added' in value ? value.added : value.removed;
  await printResult(cliSession, value, `${changed}\n`);
  return undefined;
}
