/** The values of the option `acks`, which calls, bucket handles and the config share. */

export const MAX_ACKS = 1024;
export const NAMED_ACKS = /^(visible|majority|all|zones:[1-9]\d?)$/;

export type NamedAcks = 'visible' | 'majority' | 'all' | `zones:${number}`;
