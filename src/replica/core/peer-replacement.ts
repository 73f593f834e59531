/**
 * The address and name of a peer. `url` is `null` if the peer listens on all interfaces and advertises none.
 */
interface Location {
  readonly url: string | null;
  readonly name: string;
}

/**
 * Returns whether one of the `running` peers has taken the place of `former`, which has another identity.
 * This happens when a peer restarts with an empty or a copied data directory.
 * The address decides. Without an address the name decides, if only one running peer has it.
 */
export function isReplaced(former: Location, running: readonly Location[]): boolean {
  if (former.url !== null && running.some(({ url }) => url === former.url)) return true;
  const [namesake, another] = running.filter(({ name }) => name === former.name);
  return namesake !== undefined && !another && (namesake.url === null || former.url === null);
}
