// This file is separate because the library's public types import it and must not depend on Node.js types.

/** A number of peers, or of their distinct zones. The peer that applies the write counts too. */
export type Quorum = number | 'majority' | 'all' | `zones:${number}`;

/** Returns the number of zones that a quorum asks for, or `undefined` if it counts peers. */
export const getZoneCount = (quorum: Quorum): number | undefined =>
  typeof quorum === 'string' && quorum.startsWith('zones:') ? Number(quorum.slice(6)) : undefined;
