/** The values of the option `acks`, which calls, bucket handles and the config share. */
import type { Quorum } from '../quorum.ts';

export const MAX_ACKS = 1024;
export const NAMED_ACKS = /^(visible|majority|all|zones:[1-9]\d?)$/;

export type NamedAcks = 'visible' | 'majority' | 'all' | `zones:${number}`;

/** Whether the option `acks` asks for the disks of other peers. */
export const isQuorum = (acks: unknown): acks is Quorum =>
  acks !== undefined && acks !== 1 && acks !== 'visible';
