import type { RumeurError } from '../../../model/base/errors.js';
import type { LeaderCommand, CommandResult } from '../../../model/consensus/proposal.js';
import type { Turn } from '../../core/turn.js';

/** Somebody waits for what a leader makes of a deed. */
export interface PendingProposal {
  readonly command: LeaderCommand;
  /** Whether he is still there. */
  readonly isPending: () => boolean;
  /** Only the first answer counts. */
  readonly respond: (turn: Turn, outcome: CommandResult | RumeurError) => void;
}
