import { jest } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { TransactionItem } from '../../../src/contract/types/transactions.ts';
import type { LeaderCommand } from '../../../src/model/consensus/leader-command-types.ts';
import { ConsensusBucket } from '../../../src/services/consensus/consensus-bucket.ts';
import { call } from '../../tools/socket-client.ts';

export const LINEARIZABLE = { consistency: 'linearizable' } as const;

/** Runs `intercept` before any in-process peer proposes a command. It may delay the command, or throw. */
export function interceptCommands(intercept: (command: LeaderCommand) => Promise<unknown> | undefined): void {
  const { prototype } = ConsensusBucket;
  const propose = Object.getOwnPropertyDescriptor(prototype, 'propose')?.value as ConsensusBucket['propose'];
  jest.spyOn(prototype, 'propose').mockImplementation(function (this: ConsensusBucket, command, timeoutMs) {
    const run = (): ReturnType<typeof propose> => propose.call(this, command, timeoutMs);
    const delay = intercept(command);
    return delay ? delay.then(run) : run();
  });
}

/**
 * Holds back the commands of the given kinds until `release` is called. `reached` resolves when a command of
 * the first kind arrives.
 */
export function holdCommands(...kinds: LeaderCommand['do'][]): {
  reached: Promise<void>;
  release: () => void;
} {
  let reach = (): void => undefined;
  let release = (): void => undefined;
  const reached = new Promise<void>((resolve) => (reach = resolve));
  const released = new Promise<void>((resolve) => (release = resolve));
  interceptCommands((command) => {
    if (command.do === kinds[0]) reach();
    return kinds.includes(command.do) ? released : undefined;
  });
  return { reached, release };
}

/** Sends `txn`, and repeats it after the errors that a stalled process can cause. They write nothing. */
export async function commit(
  socket: Socket,
  items: readonly TransactionItem[],
  options: object = {},
): ReturnType<typeof call> {
  for (;;) {
    const ack = await call(socket, 'txn', items, options);
    const code = ack.error?.code;
    const shouldRetry = code === 'TRANSACTION_ABORTED' || code === 'NOT_LEADER';
    if (!shouldRetry) return ack;
  }
}
