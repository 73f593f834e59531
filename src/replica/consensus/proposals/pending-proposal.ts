import type { RumeurError } from '../../../model/base/errors.js';
import type { Deed, Verdict } from '../../../model/consensus/proposal.js';
import type { Turn } from '../../core/turn.js';

/** Somebody waits for what a leader makes of a deed. */
export interface PendingProposal {
  readonly command: Deed;
  /** Whether he is still there. */
  readonly isPending: () => boolean;
  /** Only the first answer counts. */
  readonly respond: (turn: Turn, outcome: Verdict | RumeurError) => void;
}
