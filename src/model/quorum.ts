// This file is separate because the library's public types import it and must not depend on Node.js types.

/** A number of peers, or of their distinct zones. The peer that applies the write counts too. */
export type Quorum = number | 'majority' | 'all' | `zones:${number}`;

/** Returns the number of zones that a quorum asks for, or `undefined` if it counts peers. */
export function getZoneCount(quorum: Quorum): number | undefined {
  const prefix = 'zones:';
  if (typeof quorum !== 'string' || !quorum.startsWith(prefix)) return undefined;
  return Number(quorum.slice(prefix.length));
}
