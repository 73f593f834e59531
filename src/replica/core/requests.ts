import { toRumeurError } from '../../model/base/errors.js';
import type { RequestOutcome } from './step.js';
import type { Turn } from './turn.js';

const DONE: RequestOutcome = { kind: 'done' };

/** An input that somebody waits for: says that it is done, or what it has thrown. */
export const withReply =
  <T extends { readonly request: number }>(perform: (turn: Turn, input: T) => void) =>
  (turn: Turn, input: T): void => {
    try {
      perform(turn, input);
      turn.reply(input.request, DONE);
    } catch (error) {
      turn.reply(input.request, toRumeurError(error));
    }
  };
